/**
 * The version of the package. It is duplicated here because a bundled server has no package.json; a test
 * checks that the two match.
 */
export const VERSION = '0.5.0';

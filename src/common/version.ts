/** The version of the package. It is repeated here because a bundled server has no package.json beside it; a test holds them together. */
export const VERSION = '0.2.0';

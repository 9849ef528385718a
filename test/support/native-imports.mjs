/**
 * The first setup file of the vitest projects in which Node imports the tests. Vitest evaluates a setup file again for each
 * test file, but not its imports, so the loader is registered once.
 */
import './typescript-loader.mjs';

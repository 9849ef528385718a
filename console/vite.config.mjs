/** Builds the console into dist/console, from where the gateway serves it. */
import { defineConfig } from 'vite';

export default defineConfig({
  root: import.meta.dirname,
  // With relative URLs, the console also works below a path prefix of a proxy.
  base: './',
  logLevel: 'warn',
  build: {
    outDir: '../dist/console',
    emptyOutDir: true,
    // The first versions that have light-dark().
    target: ['chrome123', 'firefox120', 'safari17.5'],
    // The content security policy allows no data: URLs.
    assetsInlineLimit: 0,
    modulePreload: false,
    reportCompressedSize: false,
  },
});

/** Starts thread.ts: a thread has neither the loader of its process nor that of vitest. */
import { register } from 'node:module';

register('../support/typescript-loader.mjs', import.meta.url);
await import('./thread.ts');

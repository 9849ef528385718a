/** Tests the error message of a test whose fault cannot be injected. */
import { expect, it } from 'vitest';
import { requireFault } from '../support/programs.ts';

it.each([
  ['strace not installed', /apt-get install strace$/],
  ['libfaketime not installed', /apt-get install faketime$/],
  ['prlimit and nft not installed', /apt-get install util-linux nftables$/],
  ['it needs root', /it needs root$/],
])('fails with the reason, and the install command if there is one: %s', (reason, message) => {
  expect(() => requireFault(reason)).toThrow(message);
});

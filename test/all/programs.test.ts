/** Tests the messages about missing programs. */
import { expect, it } from 'vitest';
import { obstacleOf, requireFault } from '../support/programs.ts';
import { SUITES } from './suites.ts';

it.each([
  ['strace not installed', /apt-get install strace$/],
  ['libfaketime not installed', /apt-get install faketime$/],
  ['prlimit and nft not installed', /apt-get install util-linux nftables$/],
  ['it needs root', /it needs root$/],
])('fails with the reason, and the install command if there is one: %s', (reason, message) => {
  expect(() => requireFault(reason)).toThrow(message);
});

it('names one command that installs the missing programs of all suites, and says when root is needed', () => {
  const has = (program: string): boolean => !['nft', 'curl', 'minio', 'helm'].includes(program);
  expect(obstacleOf(SUITES, { isRoot: true, has })).toBe(
    'not found: curl, minio, nft, helm. Install with: sudo apt-get install curl nftables && conda install -c conda-forge minio-server kubernetes-helm',
  );
  expect(obstacleOf(SUITES, { isRoot: false, has: () => true })).toContain('needs root');
  expect(obstacleOf(SUITES, { isRoot: true, has: () => true })).toBeNull();
});

/** Tests the text with which `ringkeep status` shows a cluster's links. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import type { LinksStatus } from '../../admin/health/index.ts';
import { linksText } from './format-links.ts';

it('shows a primary as the manual does', () => {
  const link = {
    kind: 'standby',
    direction: 'out',
    peer: 'us',
    state: 'following',
    lagMs: 240,
    silentMs: 0,
    waitingFor: '',
  };
  const text = linksText({ role: 'primary', term: 1, links: [link] } as unknown as LinksStatus);
  const page = readFileSync(new URL('../../../docs/operate/health.md', import.meta.url), 'utf8');
  expect(text.trim()).toBe(/This cluster is the primary[^`]*/.exec(page)?.[0].trim());
});

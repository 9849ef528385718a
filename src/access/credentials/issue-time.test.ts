import type { X509Certificate } from 'node:crypto';
import { expect, it } from 'vitest';
import { BACKDATE_MS, datedSerial, issueTime } from './issue-time.ts';

const START = Date.parse('2027-01-01T00:00:00Z');

it.each([
  ['this version', datedSerial(START + 123), 'CN=Ringkeep authority 1', START + 123],
  ['this version, as stored', '726B01A2CE8BD4000123456789ABCDEF', 'CN=Ringkeep authority 1', 0x01a2ce8bd400],
  ['version 0.4.0', `01${'AB'.repeat(15)}`, 'CN=Ringkeep authority 1', START + BACKDATE_MS],
  ['another CA', `01${'AB'.repeat(15)}`, 'CN=Corp', START],
  ['another CA, with the mark by chance', `726B${'AB'.repeat(14)}`, 'CN=Corp', START],
])('dates a certificate of %s', (_, serialNumber, issuer, time) => {
  const validity = { validFrom: 'Jan  1 00:00:00 2027 GMT', validTo: 'Jan  1 00:00:00 2028 GMT' };
  expect(issueTime({ serialNumber, issuer, ...validity } as X509Certificate)).toBe(time);
});

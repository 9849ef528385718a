/** Which certificates OpenSSL accepts with the contexts of `loadTls`, in real handshakes on loopback. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { expect, it, onTestFinished, vi } from 'vitest';
import { TestCertificate } from '../../../test/support/test-ca.ts';
import { pemSource } from './source.ts';
import { followTls, loadTls, type TlsMaterial } from './tls-material.ts';

const root = await TestCertificate.root();
const [ours, sibling] = [await root.intermediate('ours'), await root.intermediate('sibling')];
const [child, expired] = [await ours.intermediate('child'), await root.intermediate('expired', -1)];
const stranger = await TestCertificate.root('stranger');
const CAS = { root, ours, sibling, child, expired, stranger };

const sourceOf = (...all: TestCertificate[]) => pemSource('input', all.map(({ cert }) => cert).join(''));

/** Returns whether a peer with these CAs accepts a certificate of `issuer`. Server and client must agree. */
async function isAccepted({ pems }: TlsMaterial, issuer: TestCertificate): Promise<boolean> {
  const { cert, key } = await issuer.issue('node', 'n1');
  const chain = [issuer, ...(issuer === child ? [ours] : []), root].map((one) => one.cert).join('');
  const options = { ...pems, cert: cert + chain, key, rejectUnauthorized: false };
  const server = createServer({ ...options, requestCert: true }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect({ ...options, host: '127.0.0.1', port: (server.address() as AddressInfo).port });
  const [[accepted]] = await Promise.all([once(server, 'secureConnection'), once(client, 'secureConnect')]);
  for (const socket of [client, accepted as TLSSocket]) socket.on('error', () => {}).destroy();
  server.close();
  expect(accepted.authorized).toBe(client.authorized);
  return client.authorized;
}

it.each<[(keyof typeof CAS)[], string[]]>([
  [['root'], ['root', 'ours', 'sibling', 'child']],
  [['ours'], ['ours', 'child']],
  [
    ['ours', 'root'],
    ['ours', 'child'],
  ],
  [['root', 'ours', 'child'], ['child']],
  [
    ['root', 'ours', 'sibling'],
    ['ours', 'sibling', 'child'],
  ],
  [
    ['stranger', 'root', 'ours'],
    ['ours', 'child', 'stranger'],
  ],
  [['root', 'expired'], []],
])('a CA file with %j trusts the certificates of %j', async (names, expected) => {
  const material = loadTls({ ca: sourceOf(...names.map((name) => CAS[name])) });
  const accepted: string[] = [];
  for (const [name, issuer] of Object.entries(CAS))
    if (await isAccepted(material, issuer)) accepted.push(name);
  expect(accepted).toEqual(expected);
});

it('stops trusting an intermediate CA that expires while the process runs', async () => {
  const reload = followTls({ ca: sourceOf(ours) }, {}, () => {});
  const before = reload();
  const clock = vi.spyOn(Date, 'now').mockReturnValue(before.refreshAt);
  onTestFinished(() => clock.mockRestore());
  const after = reload();
  clock.mockRestore();
  expect([await isAccepted(before, ours), await isAccepted(after, ours)]).toEqual([true, false]);
});

it('refuses CAs that have all expired, at the start and as a replacement', () => {
  expect(() => followTls({ ca: sourceOf(root, expired) }, {}, () => {})).toThrow('input expired on');
  let contents = expired.cert + ours.cert;
  const onRefused = vi.fn();
  const reload = followTls({ ca: { label: 'input', read: () => Buffer.from(contents) } }, {}, onRefused);
  const before = reload();
  contents = expired.cert;
  expect([reload() === before, reload() === before]).toEqual([true, true]);
  expect(onRefused.mock.calls).toMatchObject([[{ message: expect.stringContaining('input expired on') }]]);
});

it('sends the certificate of the key first, and adds the intermediates from the CA file', async () => {
  const leaf = await child.issue('node', 'n1');
  const { chain } = loadTls({
    ca: sourceOf(root, ours),
    cert: sourceOf(child, leaf),
    key: pemSource('key', leaf.key),
  });
  expect(chain.join('')).toBe(leaf.cert + child.cert + ours.cert);
});

it('refuses a certificate that is not a CA, and names its issuer', async () => {
  const ca = sourceOf(await ours.issue('node', 'n1'));
  expect(() => loadTls({ ca })).toThrow(/input is not the certificate of a CA: .* its issuer, CN=ours$/);
});

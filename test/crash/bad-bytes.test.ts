/**
 * Sends invalid bytes to every port of a router and a node. Each connection or call must end with an error,
 * the process must keep running under the same pid, and the stored data must be unchanged.
 */
import { createHash } from 'node:crypto';
import { connect as connectTcp } from 'node:net';
import { expect, it } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { compiledCodecs, helloCodec } from '../../src/wire/codecs/compiled-codecs.ts';
import { methods } from '../../src/wire/codecs/services.ts';
import { parseAddress } from '../../src/wire/dial/address.ts';
import { encodeFrame, PREFACES } from '../../src/wire/dial/frames.ts';
import { makeHello } from '../../src/wire/protocol/handshake.ts';
import { putRequest } from '../support/fixtures/wire.ts';
import {
  BrokenClient,
  grpcFrame,
  grpcMessages,
  type StreamResult,
  sendTcp,
  sendTcpAndReset,
} from '../support/generators/garbage.ts';
import { delimited } from '../support/generators/truncated-messages.ts';
import { type ProcessCluster, startCluster } from '../support/processes.ts';
import { sized } from '../support/scale.ts';
import { eventually } from '../support/wait.ts';

const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
const SETTINGS = Buffer.from('000000040000000000', 'hex');
const PATHS = Object.values(methods).map(({ path }) => path);
/** A gRPC status: OK would mean that nonsense was taken for a request. */
const OK = '0';
/** Far below the limits of a server, so that no call is refused for overload. */
const CALLS_AT_ONCE = 8;

/**
 * Many seeds, because only a few make noise that begins like a string field of an administration request and
 * then ends too early. A decoder that shortens such a string mistakes the noise for a request. The last four of the small set are such seeds.
 */
const SEEDS = sized(
  [0, 1, 2, 3, 4, 5, 52, 65, 69, 72],
  Array.from({ length: 80 }, (_, seed) => seed),
);

/** Returns random bytes that depend only on the seed, so that a failure can be repeated. */
function noise(outputLength: number, seed = 0): Buffer {
  return createHash('shake256', { outputLength }).update(String(seed)).digest();
}

/** The byte sequences that are sent over plain TCP. */
const TCP: Readonly<Record<string, Uint8Array>> = {
  nothing: Buffer.alloc(0),
  'random bytes': noise(64 * 1024),
  'HTTP/1.1': Buffer.from('GET / HTTP/1.1\r\nHost: x\r\n\r\n'),
  'a TLS hello': Buffer.concat([Buffer.from('160301020001000' + '1fc0303', 'hex'), noise(508)]),
  'half a preface': PREFACE.subarray(0, 11),
  'a preface and random frames': Buffer.concat([PREFACE, SETTINGS, noise(16 * 1024)]),
  'a frame longer than allowed': Buffer.concat([PREFACE, SETTINGS, Buffer.from('ffffff000000000001', 'hex')]),
  'headers that do not decompress': Buffer.concat([
    ...[PREFACE, SETTINGS, Buffer.from('000010010500000001', 'hex'), Buffer.alloc(16, 0xff)],
  ]),
  'data on a stream that is not open': Buffer.concat([
    ...[PREFACE, SETTINGS, Buffer.from('000004000100000007', 'hex'), Buffer.alloc(4)],
  ]),
};

/** A well-formed first message, to be broken. */
const HELLO = compiledCodecs.clientMessage.serialize({
  hello: makeHello({ role: 'client', clientId: Buffer.alloc(16, 1) }),
  requests: [],
  cancels: [],
  credits: [],
});

const NO_BODY = Buffer.alloc(0);

/** Bodies of calls. */
const BODIES: Readonly<Record<string, Uint8Array>> = {
  'no message': NO_BODY,
  'half a frame head': Buffer.from([0, 0, 0]),
  'a message that is cut off': grpcFrame(HELLO.subarray(0, HELLO.length - 3)),
  'a length beyond the body': grpcFrame(HELLO, 0, HELLO.length + 100),
  'a length of 4 GiB': grpcFrame(HELLO, 0, 0xffff_ffff),
  'a message that says it is compressed': grpcFrame(noise(64), 1),
  ...Object.fromEntries(
    SEEDS.flatMap((seed) => [
      [`random bytes under an unknown flag, seed ${seed}`, grpcFrame(noise(64, seed), 7)],
      [`random bytes in a frame, seed ${seed}`, grpcFrame(noise(4_096, seed))],
    ]),
  ),
  'random bytes': noise(4_096),
  'endless varints': grpcFrame(Buffer.alloc(4_096, 0xff)),
  'groups that nest': grpcFrame(Buffer.alloc(64 * 1024, 0x0b)),
};

/**
 * The code that a stream's last message carries: refused streams end with a Failure and then cleanly. Empty
 * for a call that was not refused.
 */
function failureIn({ body }: StreamResult, path: string): string {
  const method = Object.values(methods).find((known) => known.path === path);
  const last = grpcMessages(body).at(-1);
  if (method === undefined || last === undefined) return '';
  const message = method.responseDeserialize(last);
  return 'failure' in message ? (message.failure?.code ?? '') : '';
}

/** Whether a call ended with an error: of HTTP, of gRPC, or as a Failure in its last message. */
function refused(result: StreamResult, path: string): boolean {
  const { grpcStatus, httpStatus, rstCode } = result;
  if (grpcStatus === null ? rstCode !== 0 || httpStatus !== 200 : grpcStatus !== OK) return true;
  return failureIn(result, path) !== '';
}

async function breakServer(address: string): Promise<void> {
  for (const bytes of Object.values(TCP)) {
    await sendTcp(address, bytes);
    await sendTcpAndReset(address, bytes);
  }
  const client = new BrokenClient(address);
  const taken: string[] = [];
  for (const path of [...PATHS, '/ringkeep.v1.KeyValue/Frobnicate', '/x', '/']) {
    const bodies = Object.entries(BODIES).values();
    const sendRemaining = async (): Promise<void> => {
      for (const [name, body] of bodies)
        if (!refused(await client.call(path, body), path)) taken.push(`${path}: ${name}`);
    };
    await Promise.all(Array.from({ length: CALLS_AT_ONCE }, sendRemaining));
  }
  for (const headers of [
    { 'content-type': 'text/html' },
    { 'grpc-encoding': 'gzip' },
    { 'grpc-encoding': 'nonsense' },
    { 'grpc-timeout': 'soon' },
    { ':method': 'GET' },
  ]) {
    const path = methods.session.path;
    // A GET has no body; grpc-js does not look at the method.
    const hello = grpcFrame(HELLO, 'grpc-encoding' in headers ? 1 : 0);
    const body = ':method' in headers ? NO_BODY : hello;
    if (!refused(await client.call(path, body, headers), path)) taken.push(JSON.stringify(headers));
  }
  expect(taken).toEqual([]);
  client.close();
}

async function expectAlive(cluster: ProcessCluster, pids: readonly number[]): Promise<void> {
  expect(cluster.processes.map(({ pid }) => pid)).toEqual(pids);
  for (const process of cluster.processes) {
    await cluster.status(process);
    for (const event of ['bug', 'node_failed', 'router_failed']) {
      expect(await process.logged(event), `${event} in the log of ${process.name}`).toEqual([]);
    }
  }
}

it('garbage on any port ends only its own connection or call', { timeout: 600_000 }, async () => {
  const cluster = await startCluster({ partitions: 4 });
  const client = connect(cluster.url);
  try {
    const keys = Array.from({ length: 40 }, (_, n) => `key-${n}`);
    await Promise.all(keys.map((key) => client.put(key, key)));
    const pids = cluster.processes.map(({ pid }) => pid);
    const [node] = cluster.nodes;
    await Promise.all([breakServer(cluster.router.address), breakServer(node!.address)]);
    await expectAlive(cluster, pids);
    expect(await client.getMany(keys)).toEqual(keys);
    let rows = 0;
    for (let partition = 0; partition < 4; partition += 1) {
      for await (const page of client.pages({ partition })) rows += page.rows.length;
    }
    expect(rows).toBe(keys.length);
  } finally {
    client.destroy();
  }
});

/** Returns `head` followed by each prefix of `field` that ends inside it. */
function cutsOf(head: Buffer, field: Buffer): Buffer[] {
  return Array.from({ length: field.length - 1 }, (_, at) =>
    Buffer.concat([head, field.subarray(0, at + 1)]),
  );
}

/** Sends messages as frames and leaves the connection open. Resolves when the server has closed it. */
function sendFramesUntilClosed(address: string, messages: readonly Buffer[]): Promise<void> {
  return new Promise((resolve) => {
    const socket = connectTcp(parseAddress(address));
    socket.on('error', () => {}).on('close', () => resolve());
    socket.resume().write(Buffer.concat([Buffer.from(PREFACES.session), ...messages.map(encodeFrame)]));
  });
}

it('a truncated request to drain n10 is refused, and drains no other node', async () => {
  const cluster = await startCluster({ partitions: 4 });
  const client = new BrokenClient(cluster.router.address);
  const { path, requestSerialize } = methods.moves;
  const head = requestSerialize({ order: 'MOVES_MEMBERSHIP', membership: 'NODE_LEAVING' } as never);
  const node = (name: string): Buffer => requestSerialize({ node: name } as never);
  const leaving = async (): Promise<string[]> =>
    (await cluster.topology()).nodes
      .filter(({ membership }) => membership === 'NODE_LEAVING')
      .map(({ id }) => id);
  try {
    for (const cut of cutsOf(head, node('n10')))
      expect(refused(await client.call(path, grpcFrame(cut)), path), cut.toString('hex')).toBe(true);
    // A complete request in the same form is carried out, and after any of the others would have been.
    expect((await client.call(path, grpcFrame(Buffer.concat([head, node('n2')])))).grpcStatus).toBe(OK);
    await eventually(
      'n2 to leave',
      async (missing) => (await leaving()).includes('n2') || missing('it is a member'),
    );
    expect(await leaving()).toEqual(['n2']);
  } finally {
    client.close();
  }
});

it('a truncated put writes nothing, by gRPC or by frames', async () => {
  const cluster = await startCluster({ partitions: 1 });
  const { address } = cluster.router;
  const client = connect(cluster.url);
  const broken = new BrokenClient(address);
  const { path, requestSerialize } = methods.put;
  const head = requestSerialize({ hello: null, request: { ...putRequest(1), keyspace: '', sessionTime: 0 } });
  // Field 1 is the hello in UnaryRequest and in ClientMessage. Its field 6 is a string that a client may set to anything.
  const validHello = helloCodec.serialize(makeHello({ role: 'client' }));
  const hello = (last: Buffer): Buffer => delimited(1, Buffer.concat([validHello, last]));
  const incarnation = delimited(6, Buffer.from('first'));
  try {
    const inHello = cutsOf(NO_BODY, incarnation).map((cut) => Buffer.concat([head, hello(cut)]));
    for (const cut of [...cutsOf(NO_BODY, head), ...inHello]) {
      expect(refused(await broken.call(path, grpcFrame(cut)), path), cut.toString('hex')).toBe(true);
      const stream = await broken.call(
        methods.session.path,
        Buffer.concat([grpcFrame(HELLO), grpcFrame(cut)]),
      );
      expect(refused(stream, methods.session.path), cut.toString('hex')).toBe(true);
      await sendFramesUntilClosed(address, [HELLO, cut]);
    }
    expect(await client.get('key-1')).toBeUndefined();
    expect((await broken.call(path, grpcFrame(Buffer.concat([head, hello(incarnation)])))).grpcStatus).toBe(
      OK,
    );
    expect(await client.get('key-1')).toEqual(Buffer.from('value-1'));
  } finally {
    broken.close();
    client.destroy();
  }
});

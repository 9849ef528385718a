/**
 * Tests the client against scripted members on loopback, for answers that a real etcd gives only in some
 * versions, or not on demand.
 */
import { promisify } from 'node:util';
import {
  type handleBidiStreamingCall,
  type handleUnaryCall,
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  status as Status,
} from '@grpc/grpc-js';
import { expect, it, onTestFinished } from 'vitest';
import { eventually } from '../../../test/support/wait.ts';
import { EtcdClient } from './client.ts';

const TIMEOUT_MS = 10_000;
/** Messages of etcd's API, encoded: a transaction that succeeded at revision 7, and words of a watch. */
const SUCCEEDED = Buffer.from('0a0218071001', 'hex');
const CREATED = Buffer.from('1801', 'hex');
const CANCELED = Buffer.from('2001', 'hex');

type OnTxn = handleUnaryCall<Buffer, Buffer>;
const succeed: OnTxn = (_, answer) => answer(null, SUCCEEDED);

/** Resolves with its address. */
async function member(
  txn: OnTxn,
  watch: handleBidiStreamingCall<Buffer, Buffer> = () => {},
): Promise<string> {
  const server = new Server();
  const same = (bytes: Buffer): Buffer => bytes;
  server.register('/etcdserverpb.KV/Txn', txn, same, same, 'unary');
  server.register('/etcdserverpb.Watch/Watch', watch, same, same, 'bidi');
  onTestFinished(() => server.forceShutdown());
  const port = await promisify(server.bindAsync.bind(server))(
    '127.0.0.1:0',
    ServerCredentials.createInsecure(),
  );
  return `127.0.0.1:${port}`;
}

function clientOf(...members: string[]): EtcdClient {
  const client = new EtcdClient({ members, prefix: '/test', isSecure: false });
  onTestFinished(() => client.close());
  return client;
}

it.each([Status.FAILED_PRECONDITION, Status.UNAVAILABLE])(
  'skips a learner that answers first, with the code %i',
  async (code) => {
    let refusals = 0;
    const learner = await member((_, answer) => {
      refusals += 1;
      answer({ code, details: 'etcdserver: rpc not supported for learner' });
    });
    // A second refusal shows that the client has had the first.
    const voter = await member((_, answer) => {
      eventually('two refusals', () => refusals > 1).then(() => answer(null, SUCCEEDED), answer);
    });
    expect(await clientOf(learner, voter).txn({ success: [] }, TIMEOUT_MS)).toMatchObject({ revision: 7 });
    await expect(clientOf(learner).txn({ success: [] }, TIMEOUT_MS)).rejects.toMatchObject({
      code: 'UNAVAILABLE',
    });
  },
);

it('treats any other failed precondition as a refusal', async () => {
  const details = 'etcdserver: authentication is not enabled';
  const address = await member((_, answer) => answer({ code: Status.FAILED_PRECONDITION, details }));
  await expect(clientOf(address).txn({ success: [] }, TIMEOUT_MS)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
  });
});

it('reopens a watch that etcd cancels on an open stream, and reports the gap', async () => {
  const watches: ServerDuplexStream<Buffer, Buffer>[] = [];
  const address = await member(succeed, (call) => {
    watches.push(call);
    call.once('data', () => call.write(CREATED));
  });
  let news = 0;
  const stop = clientOf(address).watch('/test/seat', () => {
    news += 1;
  });
  await eventually('the watch stands', () => news === 1);
  watches[0]!.write(CANCELED);
  await eventually(
    'another one stands in its place',
    () => watches.length === 2 && news === 2 && watches[0]!.cancelled,
  );
  stop();
  await eventually('that has ended', () => watches[1]!.cancelled);
});

/**
 * Answers a run of gets as far as that is simple: up to the first key that is a salted counter or cannot be read, or until the values
 * are long. The client asks for the rest one by one, and shared-gets.ts has the rules for these.
 */
import { RUN_ANSWER_BYTES_TARGET } from '../../../common/limits.ts';
import type { Request, Value } from '../../../wire/protocol/index.ts';
import type { RequestHandle } from '../host/index.ts';
import type { Replica } from '../replication/index.ts';
import { answerOf, userKey } from '../state/index.ts';
import type { SaltedReads } from './at-leader.ts';

/** Reads the keys of a checked run, for which the state of now is new enough. */
export function readRun(
  replica: Replica,
  salting: SaltedReads,
  handle: RequestHandle,
  request: Request,
): void {
  const { host, partition, machine } = replica;
  const { salts } = machine;
  const { revision } = salts;
  const keys = request.gets!.keys.map((key) => userKey(request.keyspace, key));
  const counterAt = keys.findIndex((key) => salts.subSetOf(key) !== null);
  if (counterAt >= 0) keys.length = counterAt;
  const found = new Array<Value>(keys.length);
  let leading = 0;
  let bytes = 0;
  const wanted = (): boolean => host.isOpen(handle);
  const answer = (): void =>
    host.reply(handle, { result: 'values', values: { values: found.slice(0, leading) } });
  if (keys.length === 0) answer();
  keys.forEach((key, at) => {
    machine.read(key, wanted, (error, stored, index) => {
      // It may be a part of a counter that was salted meanwhile.
      if (error !== null || salts.revision !== revision) return answer();
      const value = answerOf(stored, partition, index);
      value.salts = salting.copiesOf(key);
      found[at] = value;
      bytes += value.value.length;
      while (found[leading] !== undefined) leading++;
      if (leading === keys.length || bytes >= RUN_ANSWER_BYTES_TARGET) answer();
    });
  });
}

/**
 * Makes a gRPC call forget the chunks in which its last message has arrived. grpc-js keeps them until the next message begins, so
 * an idle stream would hold as much memory as its last upload took. The library has no public way to drop them, so this file
 * resets two fields of its decoder. A test checks that this still frees the memory.
 */
import { NO_BYTES } from '../../common/bytes/bytes.ts';

/** The fields of grpc-js's `StreamDecoder`. */
interface Decoder {
  readonly readState: number;
  readCompressFlag: Uint8Array;
  readPartialMessage: Uint8Array[];
}

/** The decoder's state between two messages. */
const NO_DATA = 0;

/** Drops the chunks, unless a further message has begun. `call` must be the library's own, not that of an interceptor. */
export function dropReceivedChunks(call: object): void {
  const { decoder } = call as { decoder?: Decoder };
  if (decoder?.readState !== NO_DATA) return;
  decoder.readCompressFlag = NO_BYTES;
  decoder.readPartialMessage = [];
}

/**
 * Collects the messages of one turn for one other node. The usual ones are written as records at once, so that no
 * object is created for them.
 * INVARIANT: sending `records` and then `messages` keeps the order in which they were added.
 */
import { ByteBuffer } from '../../../common/byte-buffer.ts';
import {
  type PeerAddress,
  type PeerBody,
  type PeerMessage,
  PeerRecords,
  toPeerMessage,
  writePeerRecord,
} from '../../../wire/protocol/index.ts';

/**
 * Records do not grow much beyond this size. Larger appends are messages, whose entries are copied less often, and which
 * the transport splits into frames of a bounded size.
 */
const RECORDS_BYTES_MAX = 60 * 1024;

/** The messages for the node `node`. */
export class PeerQueue {
  readonly node: string;
  readonly records = new ByteBuffer();
  /** The first message that is not a record, and all later ones. */
  messages: PeerMessage[] = [];

  constructor(node: string) {
    this.node = node;
  }

  get isEmpty(): boolean {
    return this.records.length === 0 && this.messages.length === 0;
  }

  /** Adds a message. The caller may reuse the address, and the body of an append or an append reply. */
  add(address: PeerAddress, body: PeerBody): void {
    const bytes = this.records.length + (body.append?.packedEntries?.length ?? 0);
    const mayBeRecord = this.messages.length === 0 && bytes <= RECORDS_BYTES_MAX;
    if (!mayBeRecord || !writePeerRecord(this.records, address, body))
      this.messages.push(toPeerMessage(address, body));
  }

  /** Returns the records and the messages as messages that may be kept. */
  toMessages(): PeerMessage[] {
    const { bytes, length } = this.records;
    return [...new PeerRecords().open(bytes, 0, length).toMessages(), ...this.messages];
  }

  /** Empties the queue. An array of messages that was passed on stays unchanged. */
  clear(): void {
    this.records.clear();
    if (this.messages.length > 0) this.messages = [];
  }
}

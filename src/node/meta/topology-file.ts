/**
 * Stores the last topology that a node received in the `TOPOLOGY` file of its data directory. With it, a
 * restarted node can find its peers without a router, and a wiped topology store can be rebuilt from this
 * file and the replicas' epoch promises. The file is not authoritative: replicas trust only their own
 * promises. A damaged file is ignored, and is rewritten at the next topology change.
 *
 *   u32 LE CRC32C of the rest | msgpack Topology
 */
import { Packr } from 'msgpackr';
import { asBuffer, NO_BYTES } from '../../common/bytes.ts';
import { crc32c } from '../../common/crc32c.ts';
import type { Topology } from '../../common/topology.ts';
import { type Disk, DiskError } from '../../disk/disk.ts';
import { tryReadFile } from '../wal/index.ts';

/** The name of the topology file in the data directory. */
export const TOPOLOGY_NAME = 'TOPOLOGY';
const TEMPORARY_NAME = 'TOPOLOGY.tmp';
/**
 * The minimum pause in ms between two writes of the file. Replica moves change the topology at every step,
 * and each write ends with a blocking rename.
 */
const PAUSE_MS = 500;
const packr = new Packr({ useRecords: false, copyBuffers: true, moreTypes: false });

/** Reads the saved topology. Returns null if the file is missing or damaged. */
export function readTopology(disk: Disk): Topology | null {
  const bytes = asBuffer(tryReadFile(disk, TOPOLOGY_NAME) ?? NO_BYTES);
  if (bytes.byteLength <= 4 || crc32c(bytes.subarray(4)) !== bytes.readUInt32LE(0)) return null;
  return packr.unpack(bytes.subarray(4)) as Topology;
}

/**
 * Saves topologies to the TOPOLOGY file in the background. Writes are serialized and rate-limited, and only
 * the newest pending topology is written.
 */
export class TopologyFile {
  readonly #disk: Disk;
  readonly #onError: (error: DiskError) => void;
  #next: Topology | null = null;
  #writing = false;
  #pauseTimer: NodeJS.Timeout | null = null;
  #closed = false;

  constructor(disk: Disk, onError: (error: DiskError) => void) {
    this.#disk = disk;
    this.#onError = onError;
  }

  /** Schedules a topology to be written, replacing any that is still waiting. */
  save(topology: Topology): void {
    this.#next = topology;
    if (!this.#writing && this.#pauseTimer === null && !this.#closed) this.#write();
  }

  /** Stops writing. A topology that is still waiting is discarded. */
  close(): void {
    this.#closed = true;
    if (this.#pauseTimer !== null) clearTimeout(this.#pauseTimer);
  }

  #write(): void {
    const packed = packr.pack(this.#next);
    this.#next = null;
    this.#writing = true;
    const bytes = Buffer.allocUnsafe(4 + packed.byteLength);
    bytes.set(packed, 4);
    bytes.writeUInt32LE(crc32c(packed), 0);
    try {
      const file = this.#disk.openSync(TEMPORARY_NAME, true);
      file.truncateSync(0);
      file.write(0, [bytes], (writeError) => {
        if (writeError !== null) return this.#finishWrite(writeError, () => file.closeSync());
        file.sync((syncError) => this.#finishWrite(syncError, () => file.closeSync()));
      });
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#finishWrite(error, () => {});
    }
  }

  #publish(): void {
    try {
      this.#disk.renameSync(TEMPORARY_NAME, TOPOLOGY_NAME);
    } catch (error) {
      // A full disk must not stop the node here. The file is only a cache, and is written again at the next
      // topology change.
      if (!(error instanceof DiskError)) throw error;
      this.#onError(error);
    }
  }

  #finishWrite(error: DiskError | null, close: () => void): void {
    this.#writing = false;
    close();
    if (this.#closed) return;
    if (error === null) this.#publish();
    else this.#onError(error);
    this.#pauseTimer = setTimeout(() => {
      this.#pauseTimer = null;
      if (this.#next !== null) this.#write();
    }, PAUSE_MS);
  }
}

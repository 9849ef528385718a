/**
 * Wraps the content of every backup file: compresses it, encrypts it if there is a key, and adds a checksum.
 *
 *   "RKBK" | u8 format (1 to 3) | u8 encrypted | if encrypted: key salt (16), file salt (16)
 *   | content, compressed with Brotli | if encrypted: GCM tag (16) | u32 LE CRC-32C
 *
 * scrypt derives a master key from the operator's key and the key salt. HKDF-SHA256 derives the file's AES-256-GCM
 * key and nonce from that and the file salt, so no nonce is used twice with one key.
 * INVARIANT: the checksum and the tag cover the file's name and header, so a file under another name is damaged.
 * INVARIANT: a reader that has a key accepts no unencrypted file.
 */
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes, scrypt } from 'node:crypto';
import { promisify } from 'node:util';
import { brotliCompress, brotliDecompress, constants } from 'node:zlib';
import { crc32c } from '../../common/bytes/crc32c.ts';
import { RingkeepError } from '../../common/errors.ts';

/** The format of the files that need no later one. */
export const FIRST_FORMAT = 1;
/** The format of those that describe split partitions (./splits.ts). */
export const SPLIT_FORMAT = 2;
/** The format of those with internal rows, whether or not they describe splits (./internal-rows.ts). */
export const INTERNAL_ROWS_FORMAT = 3;

const MAGIC = Buffer.from('RKBK');
const PLAIN_HEADER_BYTES = 6;
const SALT_BYTES = 16;
const TAG_BYTES = 16;
const CRC_BYTES = 4;
const CIPHER = 'aes-256-gcm';
const SCRYPT = { N: 2 ** 15, r: 8, p: 1, maxmem: 64 * 1024 * 1024 };
const CONTENT_BYTES_MAX = 1024 ** 3;
/** zlib's default of 16 KiB would cost a trip to the thread pool for each such piece. */
export const OUTPUT_PIECE_BYTES = 256 * 1024;

/** The error for a file of a backup that is missing or fails its checksum. */
export class DamagedFileError extends RingkeepError {
  readonly file: string;
  /** The defect, as the end of a sentence about the file. */
  readonly problem: string;

  constructor(file: string, problem: string) {
    super('DAMAGED', `the backup file ${file} ${problem}`);
    this.file = file;
    this.problem = problem;
  }
}

/** The error for an intact file that the reader's key, or its lack of one, does not fit. */
export class KeyMismatchError extends DamagedFileError {}

function checksumOf(name: string, parts: readonly Uint8Array[]): number {
  return parts.reduce((crc, part) => crc32c(part, crc), crc32c(Buffer.from(name)));
}

/** Wraps and unwraps files with one key, or without encryption. */
export class Envelope {
  readonly #key: string | null;
  /** The master keys by key salt. Deriving one takes about 100 ms. */
  readonly #masterKeys = new Map<string, Promise<Buffer>>();
  /** The key salt of new files: that of the first file that was opened, so that a target needs few master keys. */
  #keySalt: Buffer | null = null;

  constructor(key: string | null) {
    this.#key = key?.normalize('NFC') ?? null;
  }

  get isEncrypted(): boolean {
    return this.#key !== null;
  }

  async #cipherKeys(header: Buffer): Promise<[key: Buffer, nonce: Buffer]> {
    const keySalt = Buffer.from(header.subarray(PLAIN_HEADER_BYTES, -SALT_BYTES));
    const id = keySalt.toString('hex');
    if (!this.#masterKeys.has(id)) {
      const derived = new Promise<Buffer>((resolve, reject) =>
        scrypt(this.#key!, keySalt, 32, SCRYPT, (error, key) => (error ? reject(error) : resolve(key))),
      );
      this.#masterKeys.set(id, derived);
    }
    this.#keySalt ??= keySalt;
    const masterKey = await this.#masterKeys.get(id)!;
    const keys = Buffer.from(
      hkdfSync('sha256', masterKey, header.subarray(-SALT_BYTES), 'ringkeep backup', 44),
    );
    return [keys.subarray(0, 32), keys.subarray(32)];
  }

  /** Returns the bytes of the file `name` with this content. */
  async wrap(name: string, content: Uint8Array, format = FIRST_FORMAT): Promise<Buffer> {
    const params = { [constants.BROTLI_PARAM_QUALITY]: 1, [constants.BROTLI_PARAM_LGWIN]: 18 };
    const compressed = await promisify(brotliCompress)(content, { params, chunkSize: OUTPUT_PIECE_BYTES });
    const salts = this.isEncrypted ? [this.#keySalt ?? randomBytes(SALT_BYTES), randomBytes(SALT_BYTES)] : [];
    const header = Buffer.concat([MAGIC, Buffer.of(format, Number(this.isEncrypted)), ...salts]);
    let parts: Buffer[] = [header, compressed];
    if (this.isEncrypted) {
      const cipher = createCipheriv(CIPHER, ...(await this.#cipherKeys(header)));
      cipher.setAAD(Buffer.concat([header, Buffer.from(name)]));
      parts = [header, cipher.update(compressed), cipher.final(), cipher.getAuthTag()];
    }
    const checksum = Buffer.alloc(CRC_BYTES);
    checksum.writeUInt32LE(checksumOf(name, parts));
    return Buffer.concat([...parts, checksum]);
  }

  /**
   * Returns the content of the file `name`.
   * @throws DamagedFileError, or RingkeepError FORMAT_TOO_NEW
   */
  async unwrap(name: string, file: Buffer): Promise<Buffer> {
    if (file.length < PLAIN_HEADER_BYTES + CRC_BYTES || !file.subarray(0, MAGIC.length).equals(MAGIC))
      throw new DamagedFileError(name, file.length === 0 ? 'is empty' : 'has no valid header');
    const checked = file.subarray(0, -CRC_BYTES);
    if (checksumOf(name, [checked]) !== file.readUInt32LE(checked.length))
      throw new DamagedFileError(name, 'fails its checksum');
    if (file[4]! < FIRST_FORMAT || file[4]! > INTERNAL_ROWS_FORMAT) {
      const text = `the backup file ${name} has format ${file[4]}, and this version reads formats up to ${INTERNAL_ROWS_FORMAT}; upgrade Ringkeep`;
      throw new RingkeepError('FORMAT_TOO_NEW', text);
    }
    if ((file[5] === 1) !== this.isEncrypted)
      throw new KeyMismatchError(name, this.isEncrypted ? 'is not encrypted' : 'is encrypted');
    const compressed = this.isEncrypted
      ? await this.#decrypt(name, checked)
      : checked.subarray(PLAIN_HEADER_BYTES);
    return promisify(brotliDecompress)(compressed, {
      maxOutputLength: CONTENT_BYTES_MAX,
      chunkSize: OUTPUT_PIECE_BYTES,
    }).catch(() => {
      throw new DamagedFileError(name, 'cannot be decompressed');
    });
  }

  async #decrypt(name: string, bytes: Buffer): Promise<Buffer> {
    const header = bytes.subarray(0, PLAIN_HEADER_BYTES + 2 * SALT_BYTES);
    if (bytes.length < header.length + TAG_BYTES) throw new DamagedFileError(name, 'is too short');
    const decipher = createDecipheriv(CIPHER, ...(await this.#cipherKeys(header)), {
      authTagLength: TAG_BYTES,
    });
    decipher.setAAD(Buffer.concat([header, Buffer.from(name)])).setAuthTag(bytes.subarray(-TAG_BYTES));
    const compressed = decipher.update(bytes.subarray(header.length, -TAG_BYTES));
    try {
      decipher.final();
    } catch {
      throw new KeyMismatchError(name, 'was encrypted with another key, or has been altered');
    }
    return compressed;
  }
}

/**
 * Encrypts each customer's values with a key of their own, before they leave the program. Not even the servers can read them,
 * and destroying a key makes its values unreadable in all backups too. Counters and indexes cannot work on such values.
 *
 *     node examples/client-side-encryption.mjs
 */
import assert from 'node:assert/strict';
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { connect } from 'ringkeep';

const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/** The tag also covers the value's key, so a value that was copied to another key is refused. */
function encrypting(space, secret) {
  return {
    put(key, value) {
      const nonce = randomBytes(NONCE_BYTES);
      const cipher = createCipheriv('aes-256-gcm', secret, nonce).setAAD(Buffer.from(key));
      return space.put(
        key,
        Buffer.concat([nonce, cipher.update(JSON.stringify(value)), cipher.final(), cipher.getAuthTag()]),
      );
    },
    async get(key) {
      const stored = await space.get(key);
      if (stored === undefined) return undefined;
      const decipher = createDecipheriv('aes-256-gcm', secret, stored.subarray(0, NONCE_BYTES), {
        authTagLength: TAG_BYTES,
      });
      decipher.setAAD(Buffer.from(key)).setAuthTag(stored.subarray(-TAG_BYTES));
      return JSON.parse(
        Buffer.concat([decipher.update(stored.subarray(NONCE_BYTES, -TAG_BYTES)), decipher.final()]),
      );
    },
  };
}

const db = connect(process.env.RINGKEEP_URL ?? 'ringkeep://127.0.0.1:7400');
try {
  const space = db.keyspace('customer-7', { codec: 'bytes' });
  // A real program fetches the customer's key from a key management service.
  const customer = encrypting(space, randomBytes(32));
  await customer.put('address', { street: 'Harbour Road 1' });
  assert.deepEqual(await customer.get('address'), { street: 'Harbour Road 1' });
  assert(!Buffer.from(await space.get('address')).includes('Harbour'));
  await assert.rejects(encrypting(space, randomBytes(32)).get('address'));
  console.log("Only the customer's key reads the address.");
} finally {
  await db.close();
}

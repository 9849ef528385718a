/** Describes the fields that hold a key, a value or the amount of an increment. */
import { choice, type Schema, text } from './schema.ts';

/** The codecs in which a JSON value can be stored. */
export type JsonCodec = 'json' | 'msgpack' | 'counter';

/** The name of each codec that values are shown with. */
export type CodecLabel = JsonCodec | 'string' | 'bytes';

export const CODEC_LABELS: readonly CodecLabel[] = ['json', 'string', 'bytes', 'msgpack', 'counter'];

const BASE64 = { contentEncoding: 'base64' };

/** The fields that hold a key. Exactly one of them is present. */
export const KEY_FIELDS = {
  key: text('The key, if it is UTF-8 text.'),
  keyBase64: text('The bytes of any other key.', BASE64),
};

/** The fields that hold a value. */
export const VALUE_FIELDS = {
  codec: choice('How the value is stored.', CODEC_LABELS),
  value: {
    description: 'The value as JSON, unless its codec is `bytes`. Numbers may have more than 53 bits.',
  },
  valueBase64: text('The value, if its codec is `bytes`.', BASE64),
};

/** The field that holds the amount of an increment. */
export const DELTA: { readonly delta: Schema<number> } = {
  delta: { type: 'integer', format: 'int64', description: 'The amount to add. Defaults to 1.' },
};

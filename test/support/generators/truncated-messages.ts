/** Encodes messages of any protobufjs type with each field once in last position, complete and cut off at every byte of that field. */
import protobuf from 'protobufjs';

/** An encoded message. `label` names its last field, and where that was cut. */
export interface Sample {
  readonly label: string;
  readonly bytes: Buffer;
  readonly isComplete: boolean;
}

const LENGTH_DELIMITED = 2;
const { Writer } = protobuf;

const varint = (value: number): Buffer => Buffer.from(Writer.create().uint64(value).finish());
const tag = (field: number, wireType: number): Buffer => varint(field * 8 + wireType);

/** Encodes a length-delimited field. */
export function delimited(field: number, value: Uint8Array): Buffer {
  return Buffer.concat([tag(field, LENGTH_DELIMITED), varint(value.length), value]);
}

/** A field of each wire type, with a number that no schema uses. */
const UNKNOWN_FIELDS: Readonly<Record<string, Buffer>> = {
  'unknown varint': Buffer.concat([tag(1000, 0), varint(2 ** 52)]),
  'unknown fixed64': Buffer.concat([tag(1000, 1), Buffer.alloc(8, 1)]),
  'unknown bytes': delimited(1000, Buffer.from('new')),
  'unknown fixed32': Buffer.concat([tag(1000, 5), Buffer.alloc(4, 1)]),
};

/** Returns the wire type and a value of a scalar field. Numbers are long, so that there are many places to cut them. */
function scalarOf({ type, resolvedType }: protobuf.Field): [wireType: number, value: Buffer] {
  if (resolvedType !== null || type === 'bool') return [0, varint(1)];
  if (type === 'string' || type === 'bytes') return [LENGTH_DELIMITED, Buffer.from('\x03n10')];
  if (/^(double|s?fixed64)$/.test(type)) return [1, Buffer.alloc(8, 1)];
  if (/^(float|s?fixed32)$/.test(type)) return [5, Buffer.alloc(4, 1)];
  return [0, varint(type.endsWith('64') ? 2 ** 52 : 2 ** 30)];
}

function encodeField(field: protobuf.Field): Buffer {
  const { resolvedType } = field.resolve() as protobuf.Field;
  if (resolvedType instanceof protobuf.Type)
    return delimited(field.id, Buffer.concat(resolvedType.fieldsArray.map(encodeField)));
  const [wireType, value] = scalarOf(field);
  return Buffer.concat([tag(field.id, wireType), value]);
}

/** Returns `bytes`, and each of their prefixes except the empty one. */
function prefixesOf(label: string, bytes: Buffer): Sample[] {
  return Array.from({ length: bytes.length }, (_, missing) => ({
    label: missing === 0 ? label : `${label} without its last ${missing} bytes`,
    bytes: bytes.subarray(0, bytes.length - missing),
    isComplete: missing === 0,
  }));
}

/** Wraps samples in a field whose own length is right: last in its parent, and followed by bytes that a decoder could run into. */
function wrapSamples(field: protobuf.Field, samples: Sample[]): Sample[] {
  return samples.flatMap(({ label, bytes, isComplete }) => {
    const last = delimited(field.id, bytes);
    const followed = Buffer.concat([last, UNKNOWN_FIELDS['unknown fixed64']!]);
    return [
      { label: `${field.name}.${label}`, bytes: last, isComplete },
      { label: `${field.name}.${label}, before another field`, bytes: followed, isComplete },
    ];
  });
}

function samplesOfField(field: protobuf.Field): Sample[] {
  const own = prefixesOf(field.name, encodeField(field));
  if (field.resolvedType instanceof protobuf.Type)
    return [...own, ...wrapSamples(field, samplesOf(field.resolvedType))];
  const [wireType, value] = scalarOf(field);
  if (!field.repeated || wireType === LENGTH_DELIMITED) return own;
  const packed = prefixesOf(`${field.name}, packed,`, delimited(field.id, Buffer.concat([value, value])));
  return [...own, ...packed, ...wrapSamples(field, prefixesOf('element', value))];
}

/** Returns messages with every field set. Each field, known or unknown and at any depth, comes last in turn and is cut at each byte. */
export function samplesOf(type: protobuf.Type): Sample[] {
  const encoded = type.fieldsArray.map(encodeField);
  const after = (others: Buffer[], samples: Sample[]): Sample[] =>
    samples.map((sample) => ({ ...sample, bytes: Buffer.concat([...others, sample.bytes]) }));
  return [
    ...type.fieldsArray.flatMap((field, at) => after(encoded.toSpliced(at, 1), samplesOfField(field))),
    ...Object.entries(UNKNOWN_FIELDS).flatMap(([label, bytes]) => after(encoded, prefixesOf(label, bytes))),
  ];
}

/**
 * Returns the mistakes of `decode`: complete samples that it refuses, and cut ones that it does not refuse as
 * malformed.
 */
export function findDecodeErrors(samples: readonly Sample[], decode: (bytes: Buffer) => unknown): string[] {
  return samples.flatMap(({ label, bytes, isComplete }) => {
    try {
      decode(bytes);
      return isComplete ? [] : [`${label}: accepted`];
    } catch (error) {
      const isMalformed = String(error).includes('INVALID_ARGUMENT: malformed message');
      return !isComplete && isMalformed ? [] : [`${label}: ${error}`];
    }
  });
}

/** Returns the methods of all services in a proto file, with their gRPC paths. */
export function methodsIn(file: string): { path: string; request: protobuf.Type; response: protobuf.Type }[] {
  const within = (item: protobuf.ReflectionObject): protobuf.Method[] => {
    if (item instanceof protobuf.Service) return item.methodsArray;
    return item instanceof protobuf.Namespace ? item.nestedArray.flatMap(within) : [];
  };
  return within(protobuf.loadSync(file).resolveAll()).map((method) => ({
    path: `/${method.parent!.fullName.slice(1)}/${method.name}`,
    request: method.resolvedRequestType!,
    response: method.resolvedResponseType!,
  }));
}

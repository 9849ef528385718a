import protobuf from 'protobufjs';
import { expect, it } from 'vitest';
import { packageDefinition } from '../../../test/support/package-definition.ts';
import type { Hello } from '../protocol/messages.ts';
import { PROTO_PATH } from '../server/standard-services.ts';
import { helloCodec, welcomeCodec } from './compiled-codecs.ts';
import { libraryCodec } from './library-codec.ts';
import { PARSED_SCHEMA } from './parsed-schema.ts';
import type { MessageCodec } from './protobuf.ts';
import { service } from './services.ts';

const file = protobuf.loadSync(PROTO_PATH).resolveAll().lookup('ringkeep.v1') as protobuf.Namespace;
const loaded = packageDefinition();

/** A message with every field set, scalars to `scalar` times their field's number. */
function filled(type: protobuf.Type, scalar: number): object {
  const fields = type.fieldsArray.map((field) => {
    const plain = field.bytes ? Buffer.alloc(scalar, field.id) : scalar * field.id;
    const value = field.resolvedType instanceof protobuf.Type ? filled(field.resolvedType, scalar) : plain;
    return [field.name, field.repeated ? [value, value] : value];
  });
  return Object.fromEntries(fields);
}

it('has the same schema as the proto file', () => {
  const parsed = Object.entries(PARSED_SCHEMA).map(([name, text]) => [name, JSON.parse(text)]);
  expect(Object.fromEntries(parsed), 'run `node scripts/make-schema.mjs`').toEqual(file.toJSON().nested);
});

it('writes and reads every message as proto-loader does', () => {
  for (const type of file.nestedArray.filter((item) => item instanceof protobuf.Type)) {
    const theirs = loaded[`ringkeep.v1.${type.name}`] as unknown as MessageCodec<object>;
    const ours = libraryCodec<object>(type.name);
    for (const message of [{}, filled(type, 0), filled(type, 1)]) {
      const bytes = theirs.serialize(message);
      expect(ours.serialize(message), type.name).toEqual(bytes);
      expect(ours.deserialize(bytes), type.name).toEqual(theirs.deserialize(bytes));
    }
  }
});

it('names every method as proto-loader does', () => {
  for (const { name } of file.nestedArray.filter((item) => item instanceof protobuf.Service))
    expect(loaded[`ringkeep.v1.${name}`]).toMatchObject(JSON.parse(JSON.stringify(service(name))));
});

it.each([0, 1, 1000])('has every field in the handwritten handshake codec (%i)', (scalar) => {
  const hellos = libraryCodec<object>('Hello');
  const hello = hellos.deserialize(hellos.serialize(filled(file.lookupType('Hello'), scalar)));
  expect(hellos.deserialize(helloCodec.serialize(hello as Hello))).toEqual(hello);
  const welcomes = libraryCodec<object>('Welcome');
  const bytes = welcomes.serialize(filled(file.lookupType('Welcome'), scalar));
  expect(welcomeCodec.deserialize(bytes)).toEqual(welcomes.deserialize(bytes));
});

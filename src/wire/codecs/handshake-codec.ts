/**
 * The client's half of a session's handshake, by hand: with these, a call that goes well needs no codec of the schema, whose making
 * would be a good part of a short command's time. The server's half is the schema's.
 * INVARIANT: they know every field of the schema; schema-codec.test.ts compares them.
 */
import type { Hello, Welcome } from '../protocol/index.ts';
import { ProtoReader, ProtoWriter } from './protobuf.ts';

/** Encodes a Hello. */
export function writeHello(hello: Hello): Buffer {
  const writer = new ProtoWriter(128);
  writer.uint(1, hello.protocolMin);
  writer.uint(2, hello.protocolMax);
  writer.text(3, hello.clusterId);
  writer.text(4, hello.role);
  writer.text(5, hello.nodeId);
  writer.text(6, hello.incarnation);
  writer.uint(7, hello.boot);
  writer.bytes(8, hello.clientId);
  writer.bytes(9, hello.auth);
  writer.text(10, hello.expectedNode);
  writer.text(11, hello.storeId);
  return writer.finish();
}

/**
 * Decodes a Welcome.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function readWelcome(bytes: Buffer): Welcome {
  const welcome: Welcome = {
    protocol: 0,
    clusterId: '',
    role: '' as Welcome['role'],
    nodeId: '',
    boot: 0,
    partitions: 0,
    maxInFlight: 0,
    keyBytesMax: 0,
    valueBytesMax: 0,
    storeId: '',
  };
  const reader = new ProtoReader(bytes);
  for (let field = reader.next(); field !== 0; field = reader.next()) {
    if (field === 1) welcome.protocol = reader.uint();
    else if (field === 2) welcome.clusterId = reader.text();
    else if (field === 3) welcome.role = reader.text() as Welcome['role'];
    else if (field === 4) welcome.nodeId = reader.text();
    else if (field === 5) welcome.boot = reader.uint();
    else if (field === 6) welcome.partitions = reader.uint();
    else if (field === 7) welcome.maxInFlight = reader.uint();
    else if (field === 8) welcome.keyBytesMax = reader.uint();
    else if (field === 9) welcome.valueBytesMax = reader.uint();
    else if (field === 10) welcome.storeId = reader.text();
    else reader.skip();
  }
  return welcome;
}

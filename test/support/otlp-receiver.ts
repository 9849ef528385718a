/**
 * A small OTLP/HTTP receiver of traces on loopback, for tests. It decodes protobuf with its own copy of the
 * schema, so that it shares no code with the exporter.
 * Source: github.com/open-telemetry/opentelemetry-proto, trace/v1/trace.proto.
 */
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { finished } from 'node:stream/promises';
import protobuf from 'protobufjs';
import { onTestFinished } from 'vitest';

const EXPORT = protobuf
  .parse(`syntax = "proto3";
    message Export { repeated ResourceSpans resource_spans = 1; }
    message ResourceSpans { Resource resource = 1; repeated ScopeSpans scope_spans = 2; }
    message Resource { repeated KeyValue attributes = 1; }
    message ScopeSpans { repeated Span spans = 2; }
    message Span {
      bytes trace_id = 1; bytes span_id = 2; bytes parent_span_id = 4; string name = 5; int32 kind = 6;
      fixed64 start_time_unix_nano = 7; fixed64 end_time_unix_nano = 8; repeated KeyValue attributes = 9;
      repeated Link links = 13; Status status = 15;
    }
    message Link { bytes trace_id = 1; bytes span_id = 2; }
    message Status { string message = 2; int32 code = 3; }
    message KeyValue { string key = 1; Value value = 2; }
    message Value { oneof value { string string_value = 1; bool bool_value = 2; int64 int_value = 3; double double_value = 4; } }`)
  .root.lookupType('Export');

/** An id is hexadecimal text in JSON, and bytes in protobuf. */
type Id = string | Buffer | undefined;
type KeyValues = { key: string; value: object }[] | undefined;

interface WireSpan extends Record<'traceId' | 'spanId' | 'parentSpanId', Id> {
  name: string;
  kind: number;
  startTimeUnixNano: string | number;
  endTimeUnixNano: string | number;
  attributes: KeyValues;
  links?: { spanId: Id }[];
  status?: { code?: number; message?: string };
}

interface WireExport {
  resourceSpans: { resource: { attributes: KeyValues }; scopeSpans: { spans: WireSpan[] }[] }[];
}

/** A span as it was received. Times are ms since the Unix epoch. */
export interface ReceivedSpan extends Record<'traceId' | 'spanId' | 'parentSpanId' | 'name', string> {
  readonly kind: string;
  readonly startMs: number;
  readonly endMs: number;
  readonly attributes: Record<string, unknown>;
  readonly resource: Record<string, unknown>;
  /** The ids of the linked spans. */
  readonly links: readonly string[];
  /** The status message of a failed span. */
  readonly error: string | undefined;
}

const hex = (id: Id): string => (typeof id === 'string' ? id : (id?.toString('hex') ?? ''));
const toObject = (pairs: KeyValues = []) =>
  Object.fromEntries(pairs.map(({ key, value }) => [key, Object.values(value)[0]]));

function toSpan(span: WireSpan, resource: KeyValues): ReceivedSpan {
  return {
    traceId: hex(span.traceId),
    spanId: hex(span.spanId),
    parentSpanId: hex(span.parentSpanId),
    name: span.name,
    kind: ['', 'internal', 'server', 'client'][span.kind]!,
    startMs: Number(span.startTimeUnixNano) / 1e6,
    endMs: Number(span.endTimeUnixNano) / 1e6,
    attributes: toObject(span.attributes),
    resource: toObject(resource),
    links: (span.links ?? []).map(({ spanId }) => hex(spanId)),
    error: span.status?.code === 2 ? span.status.message : undefined,
  };
}

/** A running receiver. */
export interface OtlpReceiver {
  /** The value for OTEL_EXPORTER_OTLP_ENDPOINT. */
  readonly url: string;
  readonly spans: ReceivedSpan[];
  readonly requests: { path: string; headers: IncomingHttpHeaders; body: Buffer }[];
  /** The HTTP status of its responses. With null, it responds only when the test ends. */
  status: number | null;
}

/** Starts a receiver that stops with the test. */
export async function startOtlpReceiver(): Promise<OtlpReceiver> {
  const held: ServerResponse[] = [];
  const server = createServer(async (request, response) => {
    const body = await buffer(request).catch(() => null);
    if (body === null) return;
    receiver.requests.push({ path: request.url!, headers: request.headers, body });
    if (receiver.status === null) return void held.push(response);
    const isJson = request.headers['content-type'] === 'application/json';
    const { resourceSpans }: WireExport = isJson
      ? JSON.parse(body.toString())
      : EXPORT.toObject(EXPORT.decode(body), { longs: Number });
    for (const { resource, scopeSpans } of receiver.status === 200 ? resourceSpans : [])
      for (const { spans } of scopeSpans)
        receiver.spans.push(...spans.map((span) => toSpan(span, resource.attributes)));
    response.writeHead(receiver.status).end(isJson ? '{}' : '');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(async () => {
    // An exporter whose request is cut off would retry it after the test.
    await Promise.all(held.map((response) => finished(response.end()).catch(() => {})));
    server.close().closeAllConnections();
  });
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const receiver: OtlpReceiver = { url, spans: [], requests: [], status: 200 };
  return receiver;
}

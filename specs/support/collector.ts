// An OTLP/HTTP endpoint on loopback that keeps the spans it receives, in protobuf or JSON.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import protobuf from 'protobufjs';
import type { SeenSpan } from './telemetry.ts';

const Export = protobuf
  .parse(`syntax = "proto3";
    message Export { repeated ResourceSpans resource_spans = 1; }
    message ResourceSpans { Resource resource = 1; repeated ScopeSpans scope_spans = 2; }
    message Resource { repeated Attribute attributes = 1; }
    message ScopeSpans { repeated Span spans = 2; }
    message Span { bytes trace_id = 1; bytes span_id = 2; bytes parent_span_id = 4; string name = 5; repeated Attribute attributes = 9; }
    message Attribute { string key = 1; Value value = 2; }
    message Value { string string_value = 1; }`)
  .root.lookupType('Export');

const hex = (id: string | Buffer | undefined) =>
  id?.length ? (typeof id === 'string' ? id : id.toString('hex')) : undefined;
const strings = (attributes: any[] = []) =>
  Object.fromEntries(attributes.map(({ key, value }) => [key, value.stringValue]));

export async function startCollector() {
  const spans: SeenSpan[] = [];
  const requests: { path?: string; type?: string; authorization?: string; body: Buffer }[] = [];
  const server = createServer(async (request, response) => {
    const body = await buffer(request);
    const { 'content-type': type, authorization } = request.headers;
    requests.push({ path: request.url, type, authorization, body });
    const { resourceSpans } = type === 'application/json' ? JSON.parse(String(body)) : Export.decode(body);
    for (const { resource, scopeSpans } of resourceSpans) {
      for (const span of scopeSpans.flatMap((scope: any) => scope.spans)) {
        const attributes = strings([...resource.attributes, ...span.attributes]);
        const ids = {
          traceId: hex(span.traceId)!,
          spanId: hex(span.spanId)!,
          parentId: hex(span.parentSpanId),
        };
        spans.push({ name: span.name, attributes, ...ids });
      }
    }
    response.writeHead(200, { 'Content-Type': type }).end(type === 'application/json' ? '{}' : '');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const stop = () => {
    server.close();
    server.closeAllConnections();
  };
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, spans, requests, stop };
}

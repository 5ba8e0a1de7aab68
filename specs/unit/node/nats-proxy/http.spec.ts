// Converts NATS messages to HTTP requests and responses to replies, and selects the pods that serve a Service.

import { subjectBackendsOn } from '../../../../actors/node/agent/network/nats-proxy/backends.ts';
import { podResponseHeaders, toPodRequest } from '../../../../actors/node/agent/network/nats-proxy/http.ts';
import { orThrow } from '../../../../schemas/or-throw.ts';
import { validate } from '../../../../schemas/validate.ts';

const ROOT = 'troupe.dev.svc.default.web';
const data: Uint8Array = new TextEncoder().encode('x');
const request = (rest: string, headers = {}, body: Uint8Array = new Uint8Array()) =>
  toPodRequest({ subject: `${ROOT}${rest}`, headers, data: body }, ROOT);

test.each<[string, Record<string, string>, Uint8Array, object]>([
  ['', {}, new Uint8Array(), { method: 'GET', path: '/', headers: {} }],
  ['.api.items', {}, data, { method: 'POST', path: '/api/items', body: data }],
  ['.a b?c', {}, new Uint8Array(), { path: '/a%20b%3Fc' }],
  [
    '.x',
    { 'Troupe-Method': 'DELETE', 'Troupe-Path': '/v1/a.b?c=d' },
    data,
    { method: 'DELETE', path: '/v1/a.b?c=d' },
  ],
  [
    '',
    {
      Accept: 'text/html',
      Host: 'evil',
      'Content-Length': '9',
      'Troupe-Id': 'i',
      'Nats-Msg-Id': 'n',
      'X-Bad': 'a\r\nb',
    },
    new Uint8Array(),
    { headers: { Accept: 'text/html' } },
  ],
])('converts a message to an HTTP request (%#)', (rest, headers, body, expected) => {
  expect(request(rest, headers, body)).toMatchObject(expected);
  expect(Object.keys(request(rest, headers, body).headers)).toEqual(
    Object.keys((expected as any).headers ?? {}),
  );
});

test.each([
  [{ 'Troupe-Method': 'get' }, 'Troupe-Method: Invalid value: "get": must be a method such as GET'],
  [
    { 'Troupe-Path': 'a' },
    'Troupe-Path: Invalid value: "a": must begin with \'/\' and contain no whitespace',
  ],
  [{ 'Troupe-Path': '/a HTTP/1.1' }, 'Troupe-Path: Invalid value'],
])('rejects the headers %j', (headers, message) => {
  expect(() => request('', headers)).toThrow(message);
});

test('converts a status of 400 or above to a NATS micro error', () => {
  const headers = { 'content-type': 'text/plain', 'transfer-encoding': 'chunked', connection: 'close' };
  expect(podResponseHeaders({ status: 204, headers, body: data })).toEqual({
    'content-type': 'text/plain',
    'Troupe-Status': '204',
  });
  expect(podResponseHeaders({ status: 404, headers: {}, body: data })).toEqual({
    'Troupe-Status': '404',
    'Nats-Service-Error': 'the pod responded with 404',
    'Nats-Service-Error-Code': '404',
  });
});

const service = (annotation: string | undefined, spec: object = {}): any => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: {
    name: 'web',
    namespace: 'default',
    annotations: annotation ? { 'troupe.dev/nats': annotation } : {},
  },
  spec: {
    ports: [
      { name: 'dns', port: 53, protocol: 'UDP' },
      { name: 'api', port: 81 },
      { name: 'http', port: 80 },
    ],
    ...spec,
  },
});
const endpoint = (address: string, more = {}) => ({
  addresses: [address],
  conditions: { ready: true },
  nodeName: 'n1',
  targetRef: { kind: 'Pod', name: address, uid: `u-${address}` },
  ...more,
});
const slice: any = {
  ports: [
    { name: 'http', port: 8080 },
    { name: 'api', port: 8081 },
  ],
  endpoints: [
    endpoint('a'),
    endpoint('b', { conditions: { ready: false } }),
    endpoint('c', { nodeName: 'n2' }),
    endpoint('d', { targetRef: undefined }),
  ],
};

test.each([
  ['http', [8080]],
  ['http:api', [8081]],
  ['http:81', [8081]],
  ['http:dns', []],
  [undefined, []],
  ['nats', [8081]],
  ['grpc', []],
])('with the annotation %s, ready local pods serve on ports %j', (annotation, ports) => {
  expect(subjectBackendsOn('n1', service(annotation), [slice]).map(({ pod, port }) => [pod, port])).toEqual(
    ports.map((port) => ['a', port]),
  );
  expect(subjectBackendsOn('n1', undefined, [slice])).toEqual([]);
});

test.each([
  [
    service('grpc'),
    'metadata.annotations[troupe.dev/nats]: Invalid value: "grpc": must be http or nats, or one of them with a colon ' +
      'and a port of the Service',
  ],
  [service('http:dns'), 'must name a TCP port of the Service'],
  [
    service('http', { type: 'ExternalName', externalName: 'a.b' }),
    'Forbidden: may not be set for ExternalName services',
  ],
])('rejects an invalid troupe.dev/nats annotation (%#)', (object, message) => {
  expect(() => orThrow(validate(object, { strict: true }))).toThrow(message);
  expect(() => orThrow(validate(service('http:81'), { strict: true }))).not.toThrow();
});

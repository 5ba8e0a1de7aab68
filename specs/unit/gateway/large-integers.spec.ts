// An integer that would be stored with other digits is refused, in each format and on each path.
import fc from 'fast-check';
import { decodeBody } from '../../../gateway/bodies/decode.ts';
import { JSON_FORMS } from '../../../gateway/bodies/json-forms.ts';
import { eventIn } from '../../../library/http/requests.ts';
import { decodeReply } from '../../../messaging/envelope.ts';
import { type ClusterGateway, startSpecGateway } from '../../support/gateway.ts';

const WIDGETS = '/apis/example.dev/v1/widgets';
const ROUNDED = '9007199254740993';
const widget = (name: string, id: string) =>
  `{"apiVersion":"example.dev/v1","kind":"Widget","metadata":{"name":"${name}"},"spec":{"id":${id}}}`;
const refusal = (field: string) =>
  `${field} is an integer above 2^53 that would be rounded; write it as a string`;
const read = (text: string, type?: string) => decodeBody(Buffer.from(text), type);

let api: ClusterGateway;
beforeAll(async () => {
  api = await startSpecGateway();
  const schema = `{"type":"object","x-kubernetes-preserve-unknown-fields":true,"properties":{
    "size":{"type":"integer","minimum":-999999999999999999,"maximum":999999999999999999}}}`;
  const body = `{"apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition",
    "metadata":{"name":"widgets.example.dev"},
    "spec":{"group":"example.dev","scope":"Cluster","names":{"kind":"Widget","plural":"widgets"},
      "versions":[{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":${schema}}}]}}`;
  const definitions = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions';
  expect((await api.request('POST', definitions, { body })).status).toBe(201);
  expect((await api.request('POST', WIDGETS, { body: widget('a', '1') })).status).toBe(201);
});
afterAll(() => api.close());

test.each([
  ['POST', WIDGETS, widget('b', ROUNDED), undefined, 'spec.id'],
  ['POST', WIDGETS, ` ${widget('b', `[1,-${ROUNDED}]`)}`, undefined, 'spec.id[1]'],
  ['POST', WIDGETS, `kind: Widget\nspec:\n  id: [1, ${ROUNDED}]`, 'application/yaml', 'spec.id[1]'],
  [
    'PATCH',
    `${WIDGETS}/a`,
    `{"spec":{"maximum":${ROUNDED}}}`,
    'application/merge-patch+json',
    'spec.maximum',
  ],
  ['PATCH', `${WIDGETS}/a?fieldManager=m`, widget('a', ROUNDED), 'application/apply-patch+yaml', 'spec.id'],
  [
    'PATCH',
    `${WIDGETS}/a`,
    `[{"op":"add","path":"/spec/id","value":${ROUNDED}}]`,
    'application/json-patch+json',
    '[0].value',
  ],
])('%s %s refuses %s', async (method, path, body, type, field) => {
  const { value } = await api.request(method, path, { body, type });
  expect(value).toMatchObject({ code: 400, message: expect.stringContaining(refusal(field)) });
  expect((await api.request('GET', WIDGETS)).value.items).toMatchObject([{ spec: { id: 1 } }]);
});

test('a request over NATS is refused', async () => {
  const { bus } = api.cluster.raw.requester;
  const subject = 'troupe.dev.api.create.widgets_example_dev._.b';
  const reply = await bus.request(subject, Buffer.from(widget('b', ROUNDED)), { timeoutMs: 5_000 });
  expect(() => decodeReply(reply)).toThrow(refusal('spec.id'));
});

test("an event for an app's HTTP handler is refused", async () => {
  const body = `{"type":"add","id":${ROUNDED}}`;
  const headers = { 'content-type': 'application/json' };
  const request = new Request('http://shop/actors/carts/a/send', { method: 'POST', headers, body });
  await expect(eventIn(request, 1_000)).rejects.toThrow(refusal('id'));
});

test('JSON inside Protocol Buffers is refused', () => {
  for (const form of ['RawExtension', 'JSON'])
    expect(() => JSON_FORMS[form]!({ raw: `{"id":${ROUNDED}}` })).toThrow(refusal('id'));
});

test.each(['9223372036854775807', '-9223372036854775808', '18446744073709551615', '1700000000123456800'])(
  'an object with %s is stored, and can be written back',
  async (id) => {
    const created = await api.request('POST', WIDGETS, { body: widget(`n${id}`, id) });
    expect(created.value.spec).toEqual({ id: Number(id) });
    const body = JSON.stringify(created.value);
    expect((await api.request('PUT', `${WIDGETS}/n${id}`, { body })).status).toBe(200);
  },
);

test('JSON and YAML refuse exactly the integers whose digits would change', () => {
  const integer = fc.bigInt(-(2n ** 62n), 2n ** 62n).chain((n) => fc.constantFrom(n, BigInt(`${Number(n)}`)));
  const property = fc.property(integer, fc.string(), (n, text) => {
    const other = JSON.stringify(`${text}\\"${ROUNDED}`);
    const json = () => read(`{"a":${other},"b":0.${ROUNDED},"c":${ROUNDED}.5e1,"n":${n}}`);
    for (const parse of [json, () => read(`n1: 1\nid: ${n}`, 'application/yaml')]) {
      if (`${Number(n)}` === `${n}`) parse();
      else expect(parse).toThrow(/\b(n|id) is an integer above/);
    }
  });
  fc.assert(property, { seed: 1 });
});

test('the time of a volume snapshot may be in nanoseconds', () => {
  expect(read('{"status":{"creationTime":1700000000123456789}}')).toEqual({
    status: { creationTime: 1700000000123456800 },
  });
});

test('a body of the largest size is checked', () => {
  expect(() => read(`{"a":"${'\\n'.repeat(1_500_000)}","id":${ROUNDED}}`)).toThrow(refusal('id'));
});

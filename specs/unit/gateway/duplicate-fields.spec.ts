// Keys that a request body repeats, under each `fieldValidation`.
import fc from 'fast-check';
import { scanJson } from '../../../gateway/bodies/scan.ts';
import { type ClusterGateway, startSpecGateway } from '../../support/gateway.ts';

const MAPS = '/api/v1/namespaces/default/configmaps';
const duplicateKeys = (json: string) => scanJson(json).duplicates;

let api: ClusterGateway;
beforeAll(async () => {
  api = await startSpecGateway();
});
afterAll(() => api.close());

test('finds exactly the repeated key, whatever surrounds it', () => {
  const key = fc.string({ unit: fc.constantFrom('a', '"', '\\', '{', ',', '['), minLength: 1 });
  const property = fc.property(fc.json(), key, (json, name) => {
    const entry = `${JSON.stringify(name)} : ${json}`;
    expect(duplicateKeys(`[${json}, {${entry}}, {"in": {${entry}, ${entry}}}]`)).toEqual([`[2].in.${name}`]);
  });
  fc.assert(property, { seed: 1 });
  expect(duplicateKeys('{"a":1,"\\u0061":2}')).toEqual(['a']);
});

test('Strict refuses a repeated key, Warn reports it and Ignore does neither', async () => {
  const body =
    '{"apiVersion":"v1","kind":"ConfigMap","metadata":{"generateName":"m"},"x":1,"data":{"a":"1","a":"2"}}';
  const send = (mode: string) => api.request('POST', `${MAPS}?fieldValidation=${mode}`, { body });
  expect((await send('Strict')).value).toMatchObject({
    code: 400,
    message: 'strict decoding error: unknown field "x", duplicate field "data.a"',
  });
  expect(await send('Warn')).toMatchObject({
    value: { data: { a: '2' } },
    headers: { warning: expect.stringContaining('duplicate field \\"data.a\\"') },
  });
  expect((await send('Ignore')).headers.warning).toBeUndefined();
});

test('Strict names the line of a repeated key in YAML', async () => {
  const { value } = await api.request('PATCH', `${MAPS}/y?fieldManager=m&fieldValidation=Strict`, {
    type: 'application/apply-patch+yaml',
    body: '\napiVersion: v1\nkind: ConfigMap\ndata:\n  a: b\n  a: c\n',
  });
  expect(value.message).toContain('line 6: key "a" already set in map');
});

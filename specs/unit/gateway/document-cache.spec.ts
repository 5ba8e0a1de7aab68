// Discovery and OpenAPI documents are built once, and show each change of a definition at once.
import { DocumentCache } from '../../../gateway/document-cache.ts';
import { startSpecGateway } from '../../support/gateway.ts';

const definition = (shortName: string) => ({
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  metadata: { name: 'widgets.example.dev' },
  spec: {
    group: 'example.dev',
    scope: 'Namespaced',
    names: { kind: 'Widget', plural: 'widgets', shortNames: [shortName] },
    versions: [
      {
        name: 'v1',
        served: true,
        storage: true,
        schema: { openAPIV3Schema: { type: 'object', properties: { [shortName]: { type: 'string' } } } },
      },
    ],
  },
});

test('a document is built once for each source, and the cache is bounded', async () => {
  const cache = new DocumentCache();
  const [first, second] = [{}, {}];
  const build = jest.fn(() => ({ value: undefined, json: [new Uint8Array(2 ** 20)] }));
  for (const source of [first, first, second, second]) await cache.get(source, 'a', build);
  expect(build).toHaveBeenCalledTimes(2);
  for (let index = 0; index < 40; index += 1) await cache.get(second, `${index}`, build);
  build.mockClear();
  await cache.get(second, 'a', build);
  expect(build).toHaveBeenCalledTimes(1);
});

test('the documents follow a definition, and an unchanged one asks for no schema', async () => {
  const api = await startSpecGateway();
  const accept = 'application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList';
  const paths = ['/apis', '/apis/example.dev/v1', '/openapi/v3/apis/example.dev/v1', '/openapi/v2'];
  const read = () =>
    Promise.all(paths.map(async (path) => (await api.request('GET', path, { headers: { accept } })).text));
  const names = async () => (await read()).map((text) => /"(former|latter)"/.exec(text)?.[1]);
  const withSchema = jest.spyOn(api.cluster.kinds, 'withSchema');
  const indexes = new Set();
  for (const name of ['former', 'latter']) {
    await api.cluster.apply(definition(name));
    expect(await names()).toEqual(paths.map(() => name));
    indexes.add((await api.request('GET', '/openapi/v3')).text);
  }
  expect(indexes.size).toBe(2);
  await read();
  withSchema.mockClear();
  await read();
  expect(withSchema).not.toHaveBeenCalled();
  expect((await api.request('GET', '/apis')).value.kind).toBe('APIGroupList');
  await api.cluster.delete('customresourcedefinitions', 'widgets.example.dev');
  while ((await api.cluster.list('customresourcedefinitions')).items.length > 0)
    await api.cluster.clock.sleep(1);
  expect(await names()).toEqual(paths.map(() => undefined));
  await api.close();
});

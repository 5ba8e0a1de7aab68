// Field selectors on a custom resource with a conversion webhook, against a real HTTPS server.
import { type ExtensionServer, startExtensionServer } from '../../../support/extension-server.ts';
import { type ClusterGateway, startSpecGateway } from '../../../support/gateway.ts';

let api: ClusterGateway;
let server: ExtensionServer;
beforeAll(async () => {
  [api, server] = await Promise.all([startSpecGateway({ nodes: 1 }), startExtensionServer()]);
});
afterAll(async () => {
  await api.close();
  server.close();
});

const MERGE = 'application/merge-patch+json';

test('field selectors apply to the objects that a conversion webhook returns', async () => {
  const clientConfig = server.review(({ desiredAPIVersion: apiVersion, objects }) => ({
    result: { status: 'Success' },
    convertedObjects: objects.map(({ cm, mm, ...rest }: any) => ({
      ...rest,
      apiVersion,
      ...(cm ? { mm: cm * 10 } : { cm: mm / 10 }),
    })),
  }));
  const definition = (selectable: string) => ({
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: 'bars.example.dev' },
    spec: {
      group: 'example.dev',
      scope: 'Cluster',
      names: { plural: 'bars', kind: 'Bar' },
      versions: Object.entries({ v1: 'mm', v2: 'cm' }).map(([name, field]) => ({
        name,
        served: true,
        storage: name === 'v1',
        schema: { openAPIV3Schema: { type: 'object', properties: { [field]: { type: 'integer' } } } },
        selectableFields: name === 'v2' ? [{ jsonPath: selectable }] : [],
      })),
      conversion: { strategy: 'Webhook', webhook: { clientConfig, conversionReviewVersions: ['v1'] } },
    },
  });
  await expect(api.cluster.apply(definition('.metadata.name'))).rejects.toThrow('fields in metadata');
  await expect(api.cluster.apply(definition('.mm'))).rejects.toThrow('another field of the schema');
  await api.cluster.apply(definition('.cm'));
  const v2 = '/apis/example.dev/v2/bars';
  const names = async (query: string) =>
    (await api.request('GET', `${v2}?${query}`)).value.items.map(({ metadata }: any) => metadata.name);
  const set = (name: string, body: object) => api.request('PATCH', `${v2}/${name}`, { type: MERGE, body });
  for (const [name, cm] of Object.entries({ a: 1, b: 2, c: 3 }))
    await api.request('POST', v2, { body: { metadata: { name }, cm } });
  expect(await names('fieldSelector=cm%3D2')).toEqual(['b']);
  expect(await names('fieldSelector=cm!%3D2,metadata.name!%3Da')).toEqual(['c']);
  const page = (await api.request('GET', `${v2}?fieldSelector=cm%3D2&limit=1`)).value;
  expect(page.items).toEqual([]);
  expect(page.metadata.remainingItemCount).toBeUndefined();
  expect(await names(`fieldSelector=cm%3D2&limit=1&continue=${page.metadata.continue}`)).toEqual(['b']);

  const watch = api.cluster.watch('bars.v2.example.dev', { fieldSelector: 'cm=2' })[Symbol.asyncIterator]();
  expect((await watch.next()).value).toMatchObject({ type: 'ADDED', object: { metadata: { name: 'b' } } });
  await set('a', { cm: 2 });
  await set('c', { cm: 4 });
  await set('b', { metadata: { labels: { x: 'y' } } });
  const { resourceVersion } = (await set('b', { cm: 5 })).value.metadata;
  await api.request('DELETE', `${v2}/c`);
  await api.request('DELETE', `${v2}?fieldSelector=cm%3D2`);
  const events: string[] = [];
  while (!events.includes('DELETED a')) {
    const { type, object } = (await watch.next()).value;
    if (type !== 'BOOKMARK') events.push(`${type} ${object.metadata.name}`);
    if (type === 'DELETED' && object.metadata.name === 'b')
      expect(object).toMatchObject({ cm: 2, metadata: { resourceVersion } });
  }
  await watch.return?.();
  expect(events).toEqual(['ADDED a', 'MODIFIED b', 'DELETED b', 'DELETED a']);
  expect(await names('')).toEqual(['b']);
});

// The errors of the `proxy` subresource.
import { Client } from '../../../../messaging/client/index.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { type ClusterGateway, startSpecGateway } from '../../../support/gateway.ts';

let api: ClusterGateway;
beforeAll(async () => {
  api = await startSpecGateway({ nodes: 1 });
  const spec = { containers: [{ name: 'main', image: 'web:1' }] };
  await api.cluster.apply({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec });
  await api.cluster.pod('web').until(({ status }) => status?.phase === 'Running');
});
afterAll(() => api.close());

const proxy = async (target: string) =>
  (await api.request('GET', `/api/v1/namespaces/default/pods/${target}/proxy/`)).value;

test('a closed port gives 503, whether the runtime reports it before or after the stream opens', async () => {
  const expected = {
    code: 503,
    message: expect.stringMatching(/^error trying to reach.*connection refused$/),
  };
  expect(await proxy('web:81')).toMatchObject(expected);
  jest
    .spyOn(Client.prototype, 'portForward')
    .mockRejectedValueOnce(new TroupeError('INTERNAL', 'connection refused'));
  expect(await proxy('web:81')).toMatchObject(expected);
});

test('a missing pod gives 404', async () => {
  expect(await proxy('other:81')).toMatchObject({ code: 404 });
});

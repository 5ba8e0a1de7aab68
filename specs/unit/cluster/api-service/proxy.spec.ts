// The errors, redirects and rewritten links of the `proxy` subresource.
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import type { Runtime } from '../../../../actors/node/ports/runtime.ts';
import { SimulatedRuntime } from '../../../../drivers/simulated/runtime.ts';
import { rewriteLinks } from '../../../../gateway/proxy/rewrite-links.ts';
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
    .spyOn(SimulatedRuntime.prototype, 'portForward')
    .mockRejectedValueOnce(new TroupeError('INTERNAL', 'connection refused'));
  expect(await proxy('web:81')).toMatchObject(expected);
});

test("the proxy asks the node for the pod's address, and port forwarding does not", async () => {
  const forward = jest.spyOn(SimulatedRuntime.prototype as Runtime, 'portForward').mockClear();
  await proxy('web:81');
  await api.cluster.portForward('web', 82).then(text).catch(String);
  const { podIP } = (await api.cluster.pod('web').get()).status!;
  expect(forward.mock.calls.map((call) => call.slice(1))).toEqual([
    [81, podIP, 'address'],
    [82, podIP, undefined],
  ]);
});

test('a missing pod gives 404', async () => {
  expect(await proxy('other:81')).toMatchObject({ code: 404 });
});

test('a GET without the trailing slash is redirected', async () => {
  const { status, headers } = await api.request('GET', '/api/v1/namespaces/default/pods/web/proxy?a=b');
  expect([status, headers.location]).toEqual([301, '/api/v1/namespaces/default/pods/web/proxy/?a=b']);
});

test('absolute paths in links are rewritten, wherever the page is split', async () => {
  const unchanged = '<a href="//other/x">é href="/text"</a><img src="b.png"><a href="/via/done">';
  const page = Buffer.from(`<a class=x href="/a?b=1">${unchanged}<form action='/'>`);
  for (let at = 0; at <= page.length; at += 1) {
    const chunks = Readable.from([page.subarray(0, at), page.subarray(at)]);
    expect(await text(Readable.from(rewriteLinks('/via')(chunks)))).toBe(
      `<a class=x href="/via/a?b=1">${unchanged}<form action='/via/'>`,
    );
  }
});

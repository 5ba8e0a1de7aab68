// examples/previews on simulated containers. specs/system/embedded-previews.spec.ts runs it on real ones.
import { startPreviews } from '../../../examples/previews/previews.ts';

let previews: Awaited<ReturnType<typeof startPreviews>>;

beforeEach(async () => {
  previews = await startPreviews({ time: 'virtual' });
});
afterEach(() => previews.close());

async function call(method: string, query = ''): Promise<{ status: number; body: unknown }> {
  const response = await fetch(`${previews.url}?${query}`, { method });
  return { status: response.status, body: await response.json() };
}

test('a branch keeps its URL and volume across commits, until it is deleted [long]', async () => {
  const { cluster } = previews;
  const volumes = async () => (await cluster.list('pv')).items.map(({ metadata }) => metadata.name);
  const first = await call('PUT', 'branch=fix/Login&commit=aaaaaaa');
  const url = expect.stringMatching(/^http:\/\/127\.0\.0\.1:3\d{4}\/$/);
  expect(first).toEqual({ status: 200, body: { branch: 'fix/Login', url } });
  const [volume] = await volumes();
  expect(await call('PUT', 'branch=fix/Login&commit=bbbbbbb')).toEqual(first);
  await cluster.advance('5s');
  expect((await cluster.list('pods')).items).toMatchObject([
    { spec: { containers: [{ env: [{ value: 'bbbbbbb' }] }] } },
  ]);
  await call('PUT', 'branch=main&commit=ccccccc');
  expect(await volumes()).toHaveLength(2);
  expect((await call('DELETE', 'branch=main')).status).toBe(200);
  await cluster.advance('5s');
  expect(await volumes()).toEqual([volume]);
  expect((await call('GET')).body).toEqual([first.body]);
});

test('an invalid request creates nothing', async () => {
  expect((await call('PUT', 'commit=aaaaaaa')).status).toBe(400);
  expect((await call('PUT', 'branch=main&commit=<b>')).status).toBe(400);
  expect((await call('POST', 'branch=main')).status).toBe(405);
  expect((await call('DELETE', 'branch=main')).status).toBe(404);
  expect((await call('GET')).body).toEqual([]);
});

// The library on a real nats-server: a cluster that stores its records in an embedded server, and a second client with
// its own connection, as another process would have.
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { connect, startCluster, startNatsServer } from '../../index.ts';
import { waitLimit } from '../support/load.ts';

const WEB =
  'apiVersion: v1\nkind: Pod\nmetadata: { name: web }\nspec: { containers: [{ name: main, image: nginx }] }\n';

let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-library-'));
});

afterEach(() => rmSync(directory, { recursive: true }));

test('a cluster on an embedded server keeps its objects after it is closed and restarted', async () => {
  {
    await using cluster = await startCluster({ directory });
    await cluster.apply(WEB);
    await cluster.pod('default/web').until((pod) => pod.status?.phase === 'Running', waitLimit(45_000));
  }
  await using again = await startCluster({ nats: 'embedded', directory });
  const web = await again.pod('default/web').get();
  expect(web.spec).toMatchObject({ nodeName: 'n1' });
  await again.pod('default/web').until((pod) => pod.status?.phase === 'Running', waitLimit(45_000));
}, 60_000);

test('a client that connects with a URL and credentials reads and writes the same objects', async () => {
  const server = await startNatsServer({ directory });
  try {
    const target = { servers: server.url, ...server.credentials };
    await using cluster = await startCluster({ nats: target, nodes: 2, hosts: 2 });
    await using client = await connect(target);
    await client.apply(WEB);
    const pod = await cluster
      .pod('default/web')
      .until((now) => now.status?.phase === 'Running', waitLimit(45_000));
    expect((await client.list('pods')).items.map(({ metadata }) => metadata.uid)).toEqual([pod.metadata.uid]);
    await expect(connect({ ...target, pass: 'wrong' })).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
  } finally {
    await server.stop();
  }
}, 60_000);

const CONCURRENT_WAITS_PROGRAM = `
const { startCluster } = await import(process.argv[1]);
const cluster = await startCluster({ hosts: 2 });
const names = Array.from({ length: 30 }, (_, index) => 'web-' + index);
const containers = [{ name: 'main', image: 'nginx' }];
for (const name of names) {
  await cluster.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec: { containers } });
}
const isRunning = ({ status }) => status?.phase === 'Running';
await Promise.all(names.map((name) => cluster.pod(name).until(isRunning, { withinMs: 45_000 })));
console.log('all run');
await cluster.close();
`;

test('many concurrent waits in one program cause no MaxListenersExceededWarning', async () => {
  const library = pathToFileURL(join(import.meta.dirname, '..', '..', 'dist', 'index.js')).href;
  const args = ['--input-type=module', '--eval', CONCURRENT_WAITS_PROGRAM, library];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { timeout: 50_000 });
  expect({ stdout, stderr }).toEqual({ stdout: 'all run\n', stderr: '' });
}, 60_000);

// A second start beside a running `startCluster`, `serve` or `troupe up`. Whether it is refused or not, the first keeps
// its nats-server and goes on writing.
import { randomUUID } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { createMachine } from 'xstate';
import { clusterId } from '../../actors/runtime/store/compaction/retention.ts';
import { serverProcesses } from '../../daemon/supervision/roles.ts';
import { type Cluster, type ClusterOptions, startCluster, startNatsServer } from '../../index.ts';
import { defineKind, serve } from '../../library/actors/index.ts';
import { keyOf } from '../../messaging/identity.ts';
import { waitLimit } from '../support/load.ts';
import { busybox, troupe, until } from '../support/real-cluster.ts';

interface Started {
  write(): Promise<unknown>;
  close(): Promise<unknown>;
}

const Lamp = defineKind({
  kind: 'Lamp',
  machine: createMachine({ initial: 'off', states: { off: { on: { press: 'on' } }, on: {} } }),
});

const write = (cluster: Cluster) =>
  cluster.resource('configmaps').create({ metadata: { name: randomUUID() } });

async function embed(options: ClusterOptions): Promise<Started> {
  const cluster = await startCluster({ nats: 'embedded', ...options });
  return { write: () => write(cluster), close: () => cluster.close() };
}

async function run(...args: string[]): Promise<void> {
  const { code, stderr } = await troupe(args);
  if (code !== 0) throw new Error(stderr);
}

const STARTS = {
  simulated: (directory: string) => embed({ directory }),
  real: (directory: string) => embed({ directory, runtime: 'containerd' }),
  async serve(directory: string): Promise<Started> {
    const app = await serve({ directory, kinds: [Lamp] });
    return { write: () => app.actor(Lamp, randomUUID()).send({ type: 'press' }), close: () => app.close() };
  },
  async up(directory: string): Promise<Started> {
    await run('up', '--detach', '--runtime', 'simulated', '--directory', directory);
    return {
      write: () =>
        run('--context-file', join(directory, 'context.json'), 'create', 'configmap', randomUUID()),
      close: async () => {},
    };
  },
};
type Way = keyof typeof STARTS;

let root: string;
let directory: string;

beforeEach(() => {
  root = mkdtempSync('/tmp/troupe-spec-');
  directory = join(root, 'state');
  mkdirSync(directory);
  symlinkSync(directory, join(root, 'link'));
});
afterEach(async () => {
  await troupe(['down', '--yes', '--directory', directory]);
  rmSync(root, { recursive: true });
});

const IN_USE = 'is in use by another cluster';
/** The first start, the folder of its store, and the second starts in order, each with its path and outcome. */
const PAIRS: [Way, string, [Way, string, string][]][] = [
  [
    'simulated',
    '',
    [
      ['simulated', 'state', IN_USE],
      ['simulated', 'link', IN_USE],
      ['serve', 'state', 'the store of another nats-server'],
      ['real', 'state', 'started'],
      ['up', 'state', 'belongs to an embedded cluster'],
    ],
  ],
  ['simulated', '', [['up', 'state', 'started']]],
  [
    'real',
    'nats',
    [
      ['real', 'state', IN_USE],
      ['real', 'link', IN_USE],
      ['simulated', 'state/nats', IN_USE],
      ['serve', 'state', 'the state of a cluster'],
      ['up', 'state', 'belongs to an embedded cluster'],
      ['simulated', 'state', 'started'],
    ],
  ],
  [
    'serve',
    'troupe-store',
    [
      ['serve', 'link', 'started'],
      ['real', 'state', 'holds the local store'],
      ['up', 'state', 'holds the local store'],
      ['simulated', 'state/troupe-store', 'the store of serve()'],
      ['simulated', 'state', 'started'],
    ],
  ],
  [
    'up',
    'nats',
    [
      ['up', 'state', 'started'],
      ['up', 'link', 'is in use as'],
      ['real', 'state', 'belongs to a cluster of'],
      ['serve', 'state', 'the state of a cluster'],
      ['simulated', 'state/nats', 'is not embedded'],
      ['simulated', 'state', 'started'],
    ],
  ],
];

test.each(PAIRS)(
  'other starts in its directory do not harm %s (%#)',
  async (way, store, seconds) => {
    const first = await STARTS[way](directory);
    try {
      const [server] = serverProcesses(join(directory, store));
      for (const [second, path, expected] of seconds) {
        const outcome = await STARTS[second](join(root, path)).then(
          (started) => started.close().then(() => 'started'),
          (error: Error) => error.message,
        );
        expect([second, path, outcome, serverProcesses(join(directory, store))]).toEqual([
          second,
          path,
          expect.stringContaining(expected),
          [server],
        ]);
      }
      await first.write();
    } finally {
      await first.close();
    }
  },
  180_000,
);

test('one of several simultaneous starts succeeds', async () => {
  const results = await Promise.allSettled([1, 2, 3].map(() => embed({ directory: join(root, 'new') })));
  const started = results.flatMap((one) => (one.status === 'fulfilled' ? one.value : []));
  for (const one of started) await one.write().finally(one.close);
  expect(started).toHaveLength(1);
});

test('a cluster of another name shares the server, and leaves it running', async () => {
  await using first = await startCluster({ nats: 'embedded', directory });
  const [server] = serverProcesses(directory);
  const second = await embed({ directory, cluster: 'other' });
  await second.write().finally(second.close);
  await write(first);
  expect(serverProcesses(directory)).toEqual([server]);
});

test('a start that is refused for its host name changes neither the server nor the stored facts', async () => {
  const server = await startNatsServer({ directory });
  try {
    await using first = await startCluster({
      nats: { servers: server.url, ...server.credentials },
      factRetention: {},
    });
    const setting = async () => (await first.hosts[0]!.kernel.bucket.get(keyOf(clusterId('dev'))))!.revision;
    const before = await setting();
    await expect(embed({ directory, factRetention: false })).rejects.toThrow('host "h1" is already running');
    expect(serverProcesses(directory)).toEqual([server.pid]);
    expect(await setting()).toBe(before);
  } finally {
    await server.stop();
  }
});

test('a failed start stops the server that it has spawned, and the next start succeeds', async () => {
  await expect(embed({ directory, nodes: [{ name: 'h1' }] })).rejects.toThrow('is the name of a host');
  expect(readdirSync(directory)).toEqual([]);
  await (await embed({ directory })).close();
  await expect(embed({ directory, services: { network: '10.114.0.0/24' } })).rejects.toMatchObject({
    code: 'CONFLICT',
  });
  expect(serverProcesses(directory)).toEqual([]);
  await (await embed({ directory })).close();
});

test('an embedded server that is killed is restarted, until the cluster closes', async () => {
  await using cluster = await startCluster({ nats: 'embedded', directory });
  process.kill(serverProcesses(directory)[0]!, 'SIGKILL');
  await until('a write succeeds', () => write(cluster).catch(() => undefined));
  await cluster.close();
  expect(serverProcesses(directory)).toEqual([]);
});

test('defaultStorageClass binds the claims of a cluster that first ran without it', async () => {
  await using first = await startCluster({ nats: 'embedded', directory });
  await first.resource('persistentvolumeclaims').create({
    metadata: { name: 'data' },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
  });
  await first.create(
    busybox('db', ['sh'], { volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }] }),
  );
  await first.close();
  await using second = await startCluster({ nats: 'embedded', directory, defaultStorageClass: true });
  await second.pod('db').until((pod) => pod.status?.phase === 'Running', waitLimit(30_000));
  expect((await second.get('pvc', 'data')).spec?.storageClassName).toBe('troupe-local-path');
});

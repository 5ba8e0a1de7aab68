// Invalid options are rejected before anything starts, and the error names the option.
import { readFileSync } from 'node:fs';
import {
  Client,
  ManualClock,
  memoryNetwork,
  seededRandom,
  silentTrace,
  simulatedDrivers,
  startAgent,
  startCluster,
  startHost,
} from '../../../index.ts';

const REAL = { runtime: 'containerd', directory: '/dev/null/unused' };

test.each<[unknown, string]>([
  [null, 'options: must be an object'],
  [{ node: 3 }, 'options.node: unknown option; supported options: cluster, nodes,'],
  [{ constructor: 3 }, 'options.constructor: unknown option'],
  [{ hosts: 0 }, 'options.hosts: must be an integer of at least 1'],
  [{ nodes: Number.POSITIVE_INFINITY }, 'options.nodes: must be an integer of at least 0'],
  [{ nodes: '3' }, 'options.nodes: must be an integer'],
  [{ cluster: 'a b' }, 'options.cluster: must be a name of letters, digits, "-" and "."'],
  [{ runtime: 'docker' }, 'options.runtime: must be "simulated" or "containerd"'],
  [{ api: 'yes' }, 'options.api: must be a boolean'],
  [{ nats: 'memroy' }, 'options.nats: must be "memory", "embedded" or'],
  [{ limits: { maxpods: 1 } }, 'options.limits.maxpods: unknown option'],
  [{ limits: { shards: 0 } }, 'options.limits.shards: must be an integer of at least 1'],
  [{ services: { cidr: '10.0.0.0/16' } }, 'options.services.cidr: unknown option'],
  [{ images: { app: { exitCode: 1 } } }, 'options.images["app"].exitCode: unknown option'],
  [
    { images: { app: { run: { exitAfterMs: '1s' } } } },
    'options.images["app"].run.exitAfterMs: must be a number',
  ],
  [{ images: { 'My App': {} } }, 'must be a valid image name'],
  [{ definitions: [{ kind: 'Order' }] }, 'options.definitions: must be an array of results of defineKind'],
  [{ clock: {} }, 'options.clock: must be an object with the methods'],
  [{ time: 'real', clock: new ManualClock() }, 'options.time: cannot be combined with clock'],
  [{ seed: 0, random: seededRandom(1) }, 'options.seed: cannot be combined with random'],
  [{ seed: 0, nats: 'embedded' }, 'options.seed: requires nats: "memory"'],
  [{ clock: new ManualClock(), nats: 'embedded' }, 'options.nats: must be "memory" in virtual time'],
  [{ runtime: 'containerd' }, 'options.directory: is required'],
  [{ directory: 'data', time: 'virtual' }, 'options.directory: cannot be used in virtual time'],
  [{ directory: 'data', nats: 'memory' }, 'options.directory: requires nats: "embedded" or'],
  [{ ...REAL, time: 'virtual' }, 'options.runtime: must be "simulated"'],
  [{ ...REAL, nodes: 2 }, 'options.nodes: must be 1'],
  [{ ...REAL, images: {} }, 'options.images: requires runtime: "simulated"'],
  [{ ...REAL, registryMirrors: { _default: 'mirror:5000' } }, 'must be an http or https URL'],
  [{ nodeSettings: {} }, 'options.nodeSettings: requires runtime: "containerd"'],
  [{ ...REAL, nodeSettings: { maxPids: 9 } }, 'options.nodeSettings.maxPids: unknown option'],
  [{ ...REAL, nodeSettings: { podMaxPids: '9' } }, 'options.nodeSettings.podMaxPids: must be an integer'],
  [
    { ...REAL, nodeSettings: { maxPods: 254 } },
    'options.nodeSettings.maxPods: a node has addresses for only 253',
  ],
  [{ registryMirrors: {} }, 'options.registryMirrors: requires runtime: "containerd"'],
])('rejects the options %j', async (options, message) => {
  await expect(startCluster(options as never)).rejects.toMatchObject({
    code: 'BAD_REQUEST',
    message: expect.stringContaining(message),
  });
});

test('using a feature that is not enabled throws an error that names its option', async () => {
  await using cluster = await startCluster({ nodes: 0, api: undefined });
  expect(() => cluster.kubeconfigPath).toThrow('api: true');
  await expect(cluster.advance('1s')).rejects.toThrow('time: "virtual"');
});

test('the documented example of startAgent registers a node, and missing drivers are named', async () => {
  const source = readFileSync(require.resolve('../../../actors/node/agent/agent.ts'), 'utf8');
  const example = /```ts\n([^`]+)```/.exec(source)![1]!.replace(/^ \*/gm, '');
  const run = new Function(
    'world',
    'startAgent',
    'simulatedDrivers',
    `return (async () => { ${example}; return agent; })()`,
  );
  const ports = { clock: new ManualClock(), random: seededRandom(1), trace: silentTrace };
  const network = memoryNetwork(ports);
  const world = { ...ports, bus: network.bus('all'), store: network.store('all') };
  await ports.clock.until(startHost({ world, cluster: 'dev', name: 'h1' }));
  await ports.clock.until(run(world, startAgent, simulatedDrivers));
  const node = await ports.clock.until(new Client({ ...world, cluster: 'dev' }).get('nodes', 'n1'));
  expect(node.status).toMatchObject({ capacity: { pods: '110' } });
  await expect(run(world, startAgent, () => ({}))).rejects.toThrow(
    'startAgent: options.runtime: is required',
  );
  const withUnknownLimit = (options: any) => ({ ...simulatedDrivers(options), limits: { awayMs: 1 } });
  await expect(run(world, startAgent, withUnknownLimit)).rejects.toThrow(
    'startAgent: options.limits.awayMs: unknown option',
  );
  const withoutMethod = (options: any) => ({ ...simulatedDrivers(options), podRoutes: { keep() {} } });
  await expect(run(world, startAgent, withoutMethod)).rejects.toThrow('with the method reconcile');
});

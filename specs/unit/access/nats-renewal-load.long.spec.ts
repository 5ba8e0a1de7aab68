// In virtual time: many pods renew their NATS credentials at once, on a host that signs slowly.
import { PodCredentials } from '../../../actors/cluster/joining/pod-credentials.ts';
import { startAgent } from '../../../actors/node/agent/agent.ts';
import { ViewEntry } from '../../../actors/runtime/store/view/view-entry.ts';
import { simulatedDrivers } from '../../../library/simulated-node.ts';
import { Semaphore } from '../../../messaging/semaphore.ts';
import type { PodCredential } from '../../../schemas/protocols/nats-identity.ts';
import { apiWorld } from '../../support/api-world.ts';

const LIFETIME_MS = 60_000;

async function replicas(count: number) {
  const { world, host, client, until } = await apiWorld();
  const { clock, cluster } = world;
  const { bucket, view } = host.kernel;
  const state = { signMs: 0, signed: 0, expired: 0 };
  const core = new Semaphore(1);
  const signer = {
    id: () => 'key',
    async sign(user: { keyName: string; expiresAt?: number }) {
      if (state.signMs > 0) await core.run(() => clock.sleep(state.signMs));
      state.signed += 1;
      return { publicKey: user.keyName, creds: `expires ${user.expiresAt}` };
    },
    connection: () => ({ servers: ['nats://10.0.0.1:4222'] }),
  };
  new PodCredentials({ ...host.kernel.world, cluster, bucket, view, signer });
  const options = { world: world.of('n1'), cluster, node: 'n1', shards: 64 };
  const drivers = simulatedDrivers(options);
  const expiries = new Map<string, number>();
  const publish = drivers.volumes.publish.bind(drivers.volumes);
  drivers.volumes.publish = (folder, files, ...rest) => {
    const creds = files.get('user.creds');
    if (creds) expiries.set(folder, Number(Buffer.from(creds.content).toString().split(' ')[1]));
    return publish(folder, files, ...rest);
  };
  const natsRelay = {
    urlForPods: async (url: string) => url,
    isolate: async (_: string, credential: PodCredential) => credential,
    connectionsOf: async () => ({ close: async () => {} }),
  };
  await until((await startAgent({ ...drivers, ...options, natsRelay })).ready);
  const declare = (subjects: string) => {
    const annotations = { 'nats.troupe.dev/publish': subjects, 'nats.troupe.dev/lifetime': '1m' };
    return until(
      client.apply({ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'prices', annotations } }),
    );
  };
  await declare('a');
  const spec = { nodeName: 'n1', serviceAccountName: 'prices', containers: [{ name: 'main', image: 'app' }] };
  for (let index = 0; index < count; index += 1)
    await until(client.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: `p${index}` }, spec }));
  await clock.advance(2_000);
  expect(expiries.size).toBe(count);
  state.signed = 0;
  const advance = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 1_000) {
      await clock.advance(1_000);
      state.expired = Math.max(
        state.expired,
        [...expiries.values()].filter((at) => at <= clock.now()).length,
      );
    }
  };
  return { state, declare, advance };
}

test('no credential expires on a host that needs half of the remaining time to sign them all', async () => {
  const { state, advance } = await replicas(60);
  state.signMs = 250;
  await advance(LIFETIME_MS);
  expect(state.expired).toBe(0);
  expect(state.signed).toBeLessThanOrEqual(1.5 * 60);
});

test('a changed grant is signed at most twice for each pod, although the host repeats its notifications', async () => {
  const { state, declare, advance } = await replicas(60);
  state.signMs = 70;
  await declare('a, b');
  await advance(25_000);
  expect(state.signed).toBeGreaterThanOrEqual(60);
  expect(state.signed).toBeLessThanOrEqual(2 * 60);
});

test('a renewal reads no more objects among 100 replicas than among 20', async () => {
  const readsOfEach = async (count: number) => {
    const { state, advance } = await replicas(count);
    await advance(26_000);
    const reads = jest.spyOn(ViewEntry.prototype, 'summary');
    await advance(4_000);
    const { length } = reads.mock.calls;
    reads.mockRestore();
    expect(state.signed).toBe(count);
    return length / count;
  };
  expect(await readsOfEach(100)).toBeLessThan(1.2 * (await readsOfEach(20)));
});

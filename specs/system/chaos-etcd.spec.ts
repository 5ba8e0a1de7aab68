// Known failures of etcd and its clients in a lab, each beside the setup that avoids it.
import { readFileSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import { type StartedLab, startLab } from 'troupe/lab';
import { parse } from 'yaml';
import { etcdClient } from '../support/chaos/etcd.ts';
import { imageOf } from '../support/chaos/images.ts';
import { condaProgram } from '../support/conda-programs.ts';
import { until } from '../support/real-cluster.ts';

jest.setTimeout(600_000);

const MANIFESTS = `${__dirname}/../support/chaos`;
const ETCD = condaProgram('etcd');
const images = [imageOf('etcd:local', [ETCD, `${ETCD}ctl`])];
let lab: StartedLab;

beforeAll(async () => {
  // The tests have assertions of their own.
  lab = await startLab({ nodes: 1, images, manifests: `${MANIFESTS}/etcd.yaml`, accept: ['no-check'] });
});
afterAll(() => lab?.stop());

/** Each client is on its member's side of any partition. */
async function membersOf(cluster: string) {
  const members = [];
  for (const name of [0, 1, 2].map((index) => `${cluster}-${index}`)) {
    const client = etcdClient(await lab.forward(`pod/${name}`, { port: 2379, from: `pod/${name}` }));
    members.push({ pod: { kind: 'Pod', name }, ...client, ...(await client.status()) });
  }
  return { leader: members.find((one) => one.isLeader)!, follower: members.find((one) => !one.isLeader)! };
}

const logOf = (pod: string, container?: string) => text(lab.client.logs(pod, { container }));

test('on a member that is cut off, a serializable read is stale and a linearizable one fails', async () => {
  const { leader, follower } = await membersOf('etcd');
  await leader.put('price', 1);
  expect(await follower.get('price')).toBe(1);

  const peers = { kind: 'Pod', selector: 'app=etcd' };
  const fault = await lab.inject({ type: 'partition', target: follower.pod, peers });
  await leader.put('price', 2);
  await expect(follower.get('price')).rejects.toThrow('etcdserver: request timed out');
  expect(await follower.get('price', { serializable: true })).toBe(1);

  await fault.heal();
  expect(await until('the member rejoins', () => follower.get('price').catch(() => undefined), 60_000)).toBe(
    2,
  );
});

test('the holder of a lock overwrites updates after a pause, unless its write is fenced', async () => {
  const { leader } = await membersOf('etcd');
  const counters = ['plain', 'fenced'];
  const printed = (pattern: RegExp) =>
    Promise.all(
      counters.map((name) =>
        until(`${name} prints ${pattern}`, async () => pattern.exec(await logOf('holder', name))?.[0]),
      ),
    );
  for (const name of counters) await leader.put(name, 0);
  await lab.client.apply(parse(readFileSync(`${MANIFESTS}/lock-holder.yaml`, 'utf8')));
  await lab.run({ type: 'settle' });
  await printed(/^locked$/m);

  // The locks become free only because the paused holder cannot renew its leases.
  const fault = await lab.inject({ type: 'pod-pause', target: 'holder' });
  for (const name of counters) {
    await leader.lock(`lock-${name}`);
    for (let count = 0; count < 25; count++) await leader.put(name, (await leader.get(name)) + 1);
  }
  await fault.heal();
  await lab.run({ type: 'exec', target: 'holder', container: 'plain', command: ['touch', '/signals/done'] });

  expect(await printed(/^(OK|SUCCESS|FAILURE)$/m)).toEqual(['OK', 'FAILURE']);
  expect([await leader.get('plain'), await leader.get('fenced')]).toEqual([1, 25]);
});

test('a member that is cut from its leader keeps calling elections, unless it has pre-vote', async () => {
  async function cutFromLeader(cluster: string) {
    const { leader, follower } = await membersOf(cluster);
    const campaigns = async () => (await logOf(follower.pod.name)).match(/became (pre-)?candidate/g) ?? [];
    const before = (await campaigns()).length;

    const fault = await lab.inject({ type: 'partition', target: follower.pod, peers: leader.pod });
    await until('three campaigns', async () => (await campaigns())[before + 2], 60_000);
    await fault.heal();
    await until('the member rejoins', () => follower.put('joined', 1).catch(() => undefined), 60_000);

    const roles = [...new Set((await campaigns()).slice(before))];
    return { roles, newTerms: (await follower.status()).term - leader.term };
  }
  const [eager, withPreVote] = await Promise.all([cutFromLeader('eager'), cutFromLeader('etcd')]);

  expect(eager.roles).toEqual(['became candidate']);
  expect(eager.newTerms).toBeGreaterThanOrEqual(3);
  expect(withPreVote).toEqual({ roles: ['became pre-candidate'], newTerms: 0 });
});

// Records that earlier releases stored under former field names: they open whole, and their pending work resumes. Each
// release wrote its own records in the fixture, and those of 0.3.0 have every renamed field.
import { readFileSync } from 'node:fs';
import { DEFINITIONS } from '../../actors/host.ts';
import { stateOf } from '../../actors/machines/index.ts';
import { decodeRecord } from '../../actors/runtime/store/record/record.ts';
import { downgradeRecord, newestVersion, upgradeRecord } from '../../actors/runtime/store/record/versions.ts';
import { REPEAT_MS } from '../../actors/workload/batches.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { HeartbeatWorld } from '../support/heartbeat-world.ts';
import { podNamed } from '../support/kernel-world.ts';
import { ALL_KINDS } from '../support/kind-sets.ts';
import { deployment } from '../support/workloads.ts';

const RELEASED = readFileSync(`${import.meta.dirname}/../support/released-records.jsonl`, 'utf8')
  .trim()
  .split('\n')
  .map((line) => {
    const { release, key, record } = JSON.parse(line) as { release: string; key: string; record: any };
    const plural = key.split('.')[0]!;
    const definition = DEFINITIONS.find(({ kind }) => kind.plural === plural)!;
    return { release, key, plural, definition, record, state: record.actor.value as string };
  });

/** Every former name, also of nested fields. */
const FORMER_NAMES = {
  cronjobs: 'ending madeFor making seenAt wokenAt',
  daemonsets: 'drawn ending making seenAt tally',
  deployments: 'allowed ending least making most number orders seenAt sums wanted',
  jobs: 'drawn ending heldUntil isTold making releasing seenAt tally target',
  nodes: 'contested described heldAt',
  persistentvolumeclaims:
    'asks has isChosen missing order passedOnAt place repeats trouble waits waitsForRoomSince',
  persistentvolumes: 'lostMachines trouble',
  poddisruptionbudgets: 'counted fault present turnedAt',
  pods: 'asked counted foreign helpedBy pinned unplaced unplacedAt',
  replicasets: 'by drawn ending isHeldBack making number order tally',
  replicationcontrollers: 'drawn ending making tally',
  statefulsets: 'drawn ending making seenAt tally',
  volumesnapshotcontents: 'repeats taken',
  volumesnapshots: 'asks order repeats seen since waits',
};

const asStored = (value: unknown) => JSON.parse(JSON.stringify(value));
const read = ({ record, key }: (typeof RELEASED)[number]) => decodeRecord(encode(record), key);
const namesIn = (value: unknown): string[] =>
  typeof value === 'object' && value !== null
    ? Object.entries(value).flatMap(([name, inner]) => [name, ...namesIn(inner)])
    : [];

test.each(Object.entries(FORMER_NAMES))(
  'the upgrade of %s replaces every former name',
  (plural, expected) => {
    const replaced = RELEASED.filter((one) => one.plural === plural).flatMap((one) => {
      const { definition, key } = one;
      const stored = definition.packing?.unpack(one.record) ?? one.record;
      const names = namesIn(upgradeRecord(read(one), definition, key).actor.context);
      expect(names.filter((name) => expected.split(' ').includes(name))).toEqual([]);
      return namesIn(stored.actor.context).filter((name) => !names.includes(name));
    });
    expect([...new Set(replaced)].sort().join(' ')).toBe(expected);
  },
);

describe.each(RELEASED)('$key, stored as $state by $release', (one) => {
  const { definition, key } = one;
  const stored = read(one);
  const record = upgradeRecord(stored, definition, key);

  test('is stored in the newest version without loss', () => {
    const newest = asStored(downgradeRecord(record, definition, newestVersion(definition)));
    const { actor } = upgradeRecord(decodeRecord(encode(newest), key), definition, key);
    expect({ ...actor, version: 0 }).toEqual({ ...record.actor, version: 0 });
  });

  test('has the status that the release computed', () => {
    // A resizer writes this field of a claim.
    const { allocatedResources } = stored.object.status!;
    const status = asStored({
      ...definition.status!({ ...stateOf(record), object: record.object }),
      allocatedResources,
    });
    if (one.release === '0.3.0') expect(status).toEqual(stored.object.status);
    else expect(status).toMatchObject(stored.object.status!);
  });
});

/** The names of the objects that a record of 0.3.0 has yet to create. */
function pendingNames({ object, actor: { context } }: any): string[] {
  const { making = [] } = context;
  if (making.hash) return [`${object.metadata.name}-${making.hash}`];
  return typeof making === 'string' || Array.isArray(making) ? [making].flat() : Object.keys(making);
}

const CREATING = RELEASED.filter(({ record }) => pendingNames(record).length > 0);

test('the fixture has a pending creation of every workload', () => {
  expect([...new Set(CREATING.map(({ plural }) => plural))].join(' ')).toBe(
    'cronjobs daemonsets deployments jobs replicasets statefulsets',
  );
});

test.each(CREATING)(
  'a host creates what $key had requested when $release stopped',
  async ({ key, record }) => {
    const world = new HeartbeatWorld().withKinds(ALL_KINDS);
    const { metadata } = record.object;
    await world.clock.advance(record.actor.storedAt - world.clock.now());
    const first = await world.host('h1');
    await world.clock.until(
      world.api.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: metadata.namespace } }),
    );
    await world.clock.until(first.stop());
    const bucket = await world.network.store('release').bucket('troupe_spec');
    const object = { ...record.object, metadata: { ...metadata, ownerReferences: undefined } };
    await world.clock.until(bucket.update(key, encode({ ...record, object }), 0));
    const facts = world.facts();
    await world.host('h2');
    // The stored timer repeats the requests.
    await world.advanceSeconds(REPEAT_MS / 1_000 + 5);
    const created = facts.filter((fact) => fact.endsWith('.created')).map((fact) => fact.split('.')[2]);
    expect(created).toEqual(expect.arrayContaining(pendingNames(record)));
  },
);

test('a pod whose record has an outline is served whole, and its next write drops the outline', async () => {
  const { key, record } = RELEASED.find((one) => one.record.outline)!;
  const { name } = record.object.metadata;
  const world = await HeartbeatWorld.start(1, { hosts: 2 });
  const until = (work: Promise<unknown>): Promise<any> => world.clock.until(work);
  const bucket = await world.network.store('release').bucket('troupe_spec');
  await until(bucket.update(key, encode(record), 0));
  expect((await until(world.api.list('pods'))).items).toMatchObject([{ spec: record.object.spec }]);
  await until(world.api.patch('pods', name, { metadata: { labels: { edited: 'yes' } } }));
  await world.advanceSeconds(10);
  expect(Object.keys(decode((await until(bucket.get(key))).value) as object)).toEqual(['object', 'actor']);
  expect(await world.pod(name)).toMatchObject({ spec: { nodeName: 'n1' }, status: { phase: 'Running' } });
});

test('a host that has just started stores the newest version, which the previous release reads', async () => {
  const world = new HeartbeatWorld().withKinds(ALL_KINDS);
  await world.host('h1');
  await world.clock.until(world.api.create(deployment(0)));
  const bucket = await world.network.store('reader').bucket('troupe_spec');
  const entry = await world.clock.until(bucket.get('deployments.default.web'));
  expect(decode(entry!.value)).toMatchObject({ actor: { version: 3, context: { scaleRequests: {} } } });
});

describe('a record with former names that its actor has not stored again', () => {
  async function start() {
    const world = await HeartbeatWorld.start(2);
    const bucket = await world.network.store('release').bucket('troupe_spec');
    const until = (work: Promise<unknown>): Promise<any> => world.clock.until(work);
    /** Stores the record as version 1 had it, and returns that context. */
    const age = async (key: string, formerNames: Record<string, string>) => {
      await world.advanceSeconds(3);
      const { value, revision } = await until(bucket.get(key));
      const former = JSON.stringify(decode(value)).replace(/"(\w+)":/g, (text, name) =>
        Object.hasOwn(formerNames, name) ? `"${formerNames[name]}":` : text,
      );
      const { object, actor } = JSON.parse(former);
      await until(bucket.update(key, encode({ object, actor: { ...actor, version: undefined } }), revision));
      await world.advanceSeconds(1);
      return (decode((await until(bucket.get(key))).value) as any).actor.context;
    };
    return { world, api: world.api, until, age };
  }

  test('a dry run of an eviction reads the count of the budget', async () => {
    const { api, until, age } = await start();
    const spec = { minAvailable: 0, selector: {} };
    await until(
      api.create({ apiVersion: 'policy/v1', kind: 'PodDisruptionBudget', metadata: { name: 'all' }, spec }),
    );
    await until(api.create(podNamed('web')));
    const { counted } = await age('poddisruptionbudgets.default.all', {
      podCount: 'counted',
      activePods: 'present',
    });
    expect(counted.healthy).toEqual(['web']);
    await expect(until(api.evict('web', { dryRun: true }).then(() => 'granted'))).resolves.toBe('granted');
  });

  test('`why` reads the failure of an unschedulable pod, and the pod is scheduled when a node matches', async () => {
    const { world, api, until, age } = await start();
    await until(api.create(podNamed('web', { nodeSelector: { disk: 'ssd' } })));
    const names = { schedulingFailure: 'unplaced', queueingHints: 'helpedBy' };
    const { unplaced, helpedBy } = await age('pods.default.web', names);
    expect(helpedBy).toEqual(['node']);
    // Only the stored message has the result of preemption.
    expect(unplaced).toMatch(/^0\/2 nodes are available.* preemption: /);
    expect(await until(api.why('web'))).toMatchObject({ message: unplaced });
    await until(api.patch('nodes', 'n2', { metadata: { labels: { disk: 'ssd' } } }));
    await world.advanceSeconds(3);
    expect((await world.pod('web')).spec.nodeName).toBe('n2');
  });
});

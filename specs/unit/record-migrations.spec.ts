// The steps of migrations/records, on the records that earlier releases wrote and on seeded variations of them.
import { readFileSync } from 'node:fs';
import { DEFINITIONS } from '../../actors/host.ts';
import { decodeEntry, decodeRecord } from '../../actors/runtime/index.ts';
import { encode } from '../../messaging/envelope.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import { BUILT_IN_STEPS, migrateRecord } from '../../migrations/records/migrate-record.ts';
import { withRequestOutcomes } from '../../migrations/records/request-ids.ts';

const RELEASED: { release: string; key: string; record: any }[] = readFileSync(
  `${import.meta.dirname}/../support/released-records.jsonl`,
  'utf8',
)
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line));
const COMMIT = { revision: 7, createdAt: 1_000 };

const definitionOf = (key: string) => DEFINITIONS.find(({ kind }) => key.startsWith(`${kind.plural}.`))!;
const stored = (record: unknown, key: string): any =>
  decodeEntry({ key, value: encode(record), operation: 'put', ...COMMIT });

function frozen<T>(value: T): T {
  if (typeof value === 'object' && value !== null) for (const inner of Object.values(value)) frozen(inner);
  return Object.freeze(value);
}

test('the steps of each kind end at the version that its definition starts from', () => {
  const versioned = DEFINITIONS.filter(({ firstVersion }) => firstVersion);
  expect(
    [...BUILT_IN_STEPS].flatMap(([kind, one]) => (one.firstVersion < Infinity ? kind : [])).sort(),
  ).toEqual(versioned.map(({ kind }) => kind.kind).sort());
  for (const [kind, { apiVersion, plural, firstVersion }] of BUILT_IN_STEPS) {
    const definition = definitionOf(`${plural}.`);
    expect(definition.kind).toMatchObject({ kind, apiVersion });
    expect(firstVersion).toBe(definition.firstVersion ?? Infinity);
  }
});

test('the steps are pure and idempotent, also if a tool stores the result', () => {
  const random = seededRandom('record migrations');
  const pick = <T>(values: readonly T[]): T => values[Math.floor(random.next() * values.length)]!;
  const thinned = (fields: object) =>
    Object.fromEntries(Object.entries(fields).filter(() => random.next() < 0.8));
  const variations = Array.from({ length: 2_000 }, () => {
    const { key, record } = pick(RELEASED);
    const other = pick(RELEASED.filter((one) => one.record.object.kind === record.object.kind)).record.actor;
    const context = thinned({ ...other.context, ...record.actor.context });
    const value = pick([record.actor.value, other.value, 'working', 'resting']);
    return { key, record: { ...record, actor: { ...record.actor, context, value } } };
  });
  for (const { key, record } of [...RELEASED, ...variations]) {
    const once = withRequestOutcomes(migrateRecord(frozen(record), key), COMMIT);
    expect(stored(record, key)).toEqual(once);
    expect(stored(once, key)).toEqual(once);
  }
});

test('a step changes the object only of a Namespace, since reads send the stored JSON of the others', () => {
  const others = RELEASED.filter(({ record }) => record.object.kind !== 'Namespace');
  expect(others).not.toEqual([]);
  for (const { key, record } of others) expect(stored(record, key).object).toEqual(record.object);
});

test('every released record is in a state of its machine, with the deadlines of that state', () => {
  for (const { key, record } of RELEASED) {
    const { value, deadlines } = stored(record, key).actor;
    const timers = definitionOf(key).machine.states[value]!.after.map(({ eventType }) => eventType);
    expect(timers).toEqual(
      expect.arrayContaining(Object.keys(deadlines).filter((id) => id.startsWith('xstate.'))),
    );
  }
});

test("a record in today's format is returned as the same object", () => {
  for (const { key, record } of RELEASED) {
    const { object, actor } = stored(record, key);
    const current = { object, actor: { ...actor, version: definitionOf(key).firstVersion } };
    expect(withRequestOutcomes(migrateRecord(current, key), COMMIT)).toBe(current);
  }
});

test.each([
  ['jobs.default.a', 'example.com/v1'],
  ['jobs_batch.default.a', 'batch/v1'],
])("a user's kind with the name of a built-in one keeps its names (%s, %s)", (key, apiVersion) => {
  const actor = { value: 'working', context: { target: 1 }, deadlines: {} };
  const record = { object: { apiVersion, kind: 'Job', metadata: {} }, actor };
  expect(decodeRecord(encode(record), key)).toEqual(record);
});

const BALANCER = { type: 'LoadBalancer' };
const OTHER_BALANCER = { ...BALANCER, loadBalancerClass: 'other' };

test.each([
  ['services', { spec: {} }, {}, 'active'],
  ['services', { spec: BALANCER }, {}, 'pending'],
  ['services', { spec: BALANCER }, { balanced: { address: '192.0.2.1' } }, 'active'],
  ['services', { spec: OTHER_BALANCER }, {}, 'pending'],
  ['services', { spec: OTHER_BALANCER, status: { loadBalancer: { ingress: [{}] } } }, {}, 'active'],
  ['endpoints', {}, {}, 'unbound'],
  ['endpoints', { subsets: [{}] }, { selector: {} }, 'unavailable'],
  ['endpoints', { subsets: [{ addresses: [{}] }] }, { selector: {} }, 'ready'],
])('%s of 0.1.0 with %j and %j: %s', (plural, fields, context, state) => {
  const { apiVersion, kind } = definitionOf(`${plural}.`).kind;
  const object = { apiVersion, kind, metadata: {}, ...fields };
  const record = { object, actor: { value: 'present', context, deadlines: {} } };
  expect(stored(record, `${plural}.default.a`).actor.value).toBe(state);
});

test('the report of a stream of 0.4.0 gets its last sequence as its position', () => {
  const object = { apiVersion: 'jetstream.troupe.dev/v1', kind: 'NatsStream', metadata: {} };
  const positionOf = (report: object) =>
    stored({ object, actor: { context: { report } } }, 'natsstreams.default.a').actor.context.report.position;
  const report = { applied: { generation: 1 }, state: { last_seq: 9 } };
  expect(positionOf(report)).toEqual({ sequence: 9 });
  expect(positionOf({ ...report, position: { sequence: 12 } })).toEqual({ sequence: 12 });
  expect(positionOf({})).toBeUndefined();
});

test('a commit of 0.2.0 is that of a request only if its ID is the last of `requests`', () => {
  const currentOf = (applied: string) =>
    stored({ object: { metadata: {} }, actor: { applied, requests: ['j', 'k'] } }, 'things.default.a').actor
      .outcomes.current;
  expect([currentOf('k'), currentOf('timer')]).toEqual([{}, undefined]);
});

// The comparison of an operator's final states, and the plan of its faults.
import fc from 'fast-check';
import { operatorAccount } from '../../../lab/operator/account.ts';
import { differenceText, Expectation } from '../../../lab/operator/expectation.ts';
import { ANY_VERSION_LISTS, parseFault, planFaults } from '../../../lab/operator/faults.ts';
import { lastOfEachObject } from '../../../lab/operator/held-events.ts';
import { FaultInjector } from '../../../lab/operator/injector.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';

const object = (kind: string, metadata: object, rest: object = {}): any => ({
  apiVersion: 'v1',
  kind,
  metadata: { namespace: 'default', ...metadata },
  ...rest,
});

/** The same state for every seed, apart from what legitimately differs. */
function stateFor(seed: number): any[] {
  const random = seededRandom(seed);
  const [child, uid, clusterIP] = [`web-${random.token(5)}`, random.uuid(), `10.96.0.${random.below(250)}`];
  const at = new Date(random.below(1e9) * 1_000).toISOString();
  const conditions = [{ type: 'Ready', lastTransitionTime: at }, { type: 'Synced' }];
  if (random.below(2)) conditions.reverse();
  const generation = 1 + random.below(9);
  const status = { url: `http://${child}.default/${clusterIP}`, conditions, observedGeneration: generation };
  return [
    object('Site', { name: 'web', uid, generation, resourceVersion: `${seed}` }, { status }),
    object('Service', { name: child, generateName: 'web-', labels: { uid } }, { spec: { clusterIP } }),
    object('ConfigMap', { name: `${child}-config` }, { data: { nonce: random.token(8), size: 'large' } }),
    object('Secret', { name: `key-${random.token(9)}` }, { data: { key: btoa('hunter2') } }),
    object('Event', { name: random.token(9) }),
  ];
}

const expectation = (ignore: string[] = []) => new Expectation(stateFor(1), stateFor(2), ignore);

test('UIDs, times, addresses, generated names and random values are not differences', () => {
  const expected = expectation();
  const differences = (seed: number) => expected.differences(stateFor(seed));
  fc.assert(
    fc.property(fc.nat(), (seed) => differences(seed).length === 0),
    { seed: 1 },
  );
  expect([...expected.varying]).toEqual(['ConfigMap default/web-*-config: data.nonce']);
});

test.each<[string, (state: any[]) => unknown]>([
  ['Service default/web-*: expected 1, found 2', (all) => all.push(stateFor(4)[1])],
  ['Secret default/*: expected 1, found 0', (all) => all.splice(3, 1)],
  ['data.size: expected "large", found "small"', (all) => (all[2].data.size = 'small')],
  ['data.size: expected "large", found <redacted>', (all) => (all[2].data.size = 'user:hunter2')],
  ['data.nonce: expected <any value>, found no value', (all) => delete all[2].data.nonce],
  ['expected "<current>", found "<outdated>"', (all) => (all[0].metadata.generation += 1)],
  ['found "http://gone-abcde"', (all) => (all[0].status.url = 'http://gone-abcde')],
])('reports %s', (text, change) => {
  const state = stateFor(3);
  change(state);
  expect(expectation().differences(state).map(differenceText)).toEqual([expect.stringContaining(text)]);
});

test('ignored kinds and fields are not compared', () => {
  const state = stateFor(3).filter(({ kind }) => kind !== 'Secret');
  state[2].data = {};
  expect(expectation(['Secret', 'ConfigMap:data']).differences(state)).toEqual([]);
});

test('undisturbed runs with different objects are an error', () => {
  expect(() => new Expectation(stateFor(1), [...stateFor(2), stateFor(3)[1]], [])).toThrow(
    /ended differently/,
  );
});

test('the plan restarts the operator after each write, and an ID with its seed names the same fault', () => {
  const traffic = new Map([
    ['create:pods', 3],
    ['watch:pods', 50],
  ]);
  const plan = planFaults([traffic], 7);
  expect(plan.filter(({ type }) => type === 'restart').map(({ occurrence }) => occurrence)).toEqual([
    1, 2, 3,
  ]);
  expect(plan.map(({ id }) => parseFault(id, 7))).toEqual(plan);
  expect(planFaults([traffic], 8)).not.toEqual(plan);
});

test('the plan skips only events that another follows before a write, and has the faults of each step', () => {
  const injector = new FaultInjector(undefined);
  for (const uid of ['a', 'b', 'b']) injector.count('watch:pods', uid);
  injector.noteWrite();
  injector.count('watch:pods', 'a');
  injector.count(ANY_VERSION_LISTS);
  const plan = planFaults([new Map(), injector.traffic, injector.traffic], 1);
  expect(plan.map(({ id }) => id).filter((id) => /skip|step/.test(id))).toEqual([
    'watch-skip:watch:pods:2',
    'watch-stale:step:0',
    'downtime:step:1',
    'watch-skip:step:1',
    'watch-stale:step:1',
    'downtime:step:2',
    'watch-stale:step:2',
  ]);
  expect(plan.map(({ id }) => parseFault(id, 1))).toEqual(plan);
});

test('skipped events leave what a new list would show', () => {
  const events = 'ADDED a,MODIFIED b,ADDED c,MODIFIED a,DELETED c,DELETED b'.split(',').map((text) => {
    const [type = '', uid] = text.split(' ');
    return { type, object: object('Pod', { uid }) };
  });
  expect(lastOfEachObject(events).map(({ type, object }) => `${type} ${object.metadata.uid}`)).toEqual([
    'ADDED a',
    'DELETED b',
  ]);
});

test("the operator's account is the one with access to the custom resources", () => {
  const rbac = { apiVersion: 'rbac.authorization.k8s.io/v1' };
  const grant = (name: string, group: string) => [
    object('ClusterRole', { name }, { ...rbac, rules: [{ apiGroups: [group] }] }),
    object(
      'RoleBinding',
      { name },
      { ...rbac, roleRef: { kind: 'ClusterRole', name }, subjects: [{ kind: 'ServiceAccount', name }] },
    ),
  ];
  const crds = [object('CustomResourceDefinition', {}, { spec: { group: 'example.dev' } })];
  const manifests = [...grant('database', ''), ...grant('manager', 'example.dev')];
  expect(operatorAccount(undefined, manifests, crds)).toEqual({ account: 'default/manager' });
  expect(operatorAccount('none', manifests, crds)).toEqual({});
  expect(operatorAccount(undefined, manifests, []).gap).toContain('one of default/database, default/manager');
});

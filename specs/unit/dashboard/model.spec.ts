// The dashboard's pure models: summaries, the map, routes, conversations, lanes and the layout of statecharts.
import fc from 'fast-check';
import { createMachine } from 'xstate';
import { DEFINITIONS } from '../../../actors/host.ts';
import { statechartOf } from '../../../actors/resources/index.ts';
import {
  conversationLines,
  isRoutine,
  partiesOf,
  sinceLastRequest,
} from '../../../dashboard/model/conversation.ts';
import { withOwnDiagnosis } from '../../../dashboard/model/diagnosis.ts';
import { stateAt, stateBars } from '../../../dashboard/model/lanes.ts';
import { buildClusterMap, familyOf } from '../../../dashboard/model/map.ts';
import { partyOf } from '../../../dashboard/model/names.ts';
import type { Item } from '../../../dashboard/model/protocol.ts';
import { formatRoute, parseRoute, VIEWS } from '../../../dashboard/model/route.ts';
import { isActive, stateLabel } from '../../../dashboard/model/states.ts';
import { mapItemOf } from '../../../dashboard/model/summary.ts';
import { layoutStatechart } from '../../../dashboard/statechart/layout.ts';
import { BUILT_IN } from '../../../schemas/kinds.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { parseSelector } from '../../../schemas/selector.ts';

const SEEDED = { seed: 1, numRuns: 200 };

function item(key: string, more: Partial<Item> = {}): Item {
  const [kind, namespace, name] = key.replace('._.', '..').split('.') as [string, string, string];
  return { key, kind, namespace, name, revision: 1, health: 'good', status: '', ...more };
}

describe('a summary', () => {
  const summary = (plural: string, more: object) => {
    const kind = BUILT_IN.find(plural)!;
    const spec = { nodeName: 'n1', containers: [{ name: 'main' }] };
    const metadata = { name: 'a', namespace: 'n' };
    const object = { apiVersion: kind.apiVersion, kind: kind.kind, metadata, spec, ...more } as never;
    return withOwnDiagnosis(mapItemOf(object, kind, BUILT_IN), object, 60_000);
  };
  const condition = (type: string, status: string, more = {}) => ({
    conditions: [{ type, status, ...more }],
  });
  const waiting = (reason: string) => ({
    containerStatuses: [
      {
        name: 'main',
        restartCount: 0,
        state: { waiting: { reason } },
        lastState: reason === 'CrashLoopBackOff' ? { terminated: { exitCode: 1 } } : {},
      },
    ],
  });

  test.each([
    ['pods', { phase: 'Running', ...condition('Ready', 'True') }, 'good', 'Running'],
    ['pods', { phase: 'Running' }, 'warn', 'NotReady'],
    ['pods', { phase: 'Pending', ...waiting('ContainerCreating') }, 'warn', 'ContainerCreating'],
    ['pods', { phase: 'Running', ...waiting('CrashLoopBackOff') }, 'bad', 'CrashLoopBackOff'],
    [
      'pods',
      { phase: 'Pending', ...condition('PodScheduled', 'False', { reason: 'Unschedulable' }) },
      'bad',
      'Pending',
    ],
    ['nodes', condition('Ready', 'Unknown'), 'bad', 'NotReady'],
    ['daemonsets', { desiredNumberScheduled: 3, numberReady: 2 }, 'warn', '2/3 ready'],
    ['jobs', condition('Failed', 'True'), 'bad', 'Failed'],
    ['persistentvolumeclaims', { phase: 'Lost' }, 'bad', 'Lost'],
    ['services', condition('Quarantined', 'True'), 'bad', 'Quarantined'],
  ])('of %s with %j is %s', (plural, status, health, text) => {
    const unplaced = JSON.stringify(status).includes('Unschedulable') && { spec: {} };
    expect(summary(plural, { status, ...unplaced })).toMatchObject({ health, status: text });
  });

  test.each([
    ['natsconsumers', 'Paused'],
    ['natsstreams', 'DataLost'],
  ])('of ready %s with the condition %s is a problem that gives its message', (plural, type) => {
    const conditions = [
      { type: 'Ready', status: 'True' },
      { type, status: 'True', message: 'the cause' },
    ];
    expect(summary(plural, { status: { conditions } })).toMatchObject({
      health: 'bad',
      reason: 'the cause',
    });
    expect(summary(plural, { status: condition('Ready', 'True') })).toMatchObject({ health: 'good' });
  });

  test('accepts any status from a kind without a schema', () => {
    const status = fc.record({ phase: fc.jsonValue(), conditions: fc.jsonValue() });
    fc.assert(
      fc.property(
        fc.oneof(status, fc.jsonValue()),
        (any) => typeof summary('leases', { status: any }).status === 'string',
      ),
      SEEDED,
    );
  });
});

describe('the map', () => {
  const labels = { app: 'web' };
  const items = [
    item('nodes._.n1'),
    item('nodes._.n2'),
    item('ingresses.a.in', { uses: ['services.a.web'] }),
    item('services.a.web', { selector: labels }),
    item('services.b.web', { selector: labels, health: 'warn' }),
    item('deployments.a.web'),
    item('replicasets.a.old', { owner: 'deployments.a.web', health: 'idle' }),
    item('replicasets.a.new', { owner: 'deployments.a.web' }),
    item('pods.a.one', {
      owner: 'replicasets.a.new',
      labels,
      node: 'n1',
      uses: ['persistentvolumeclaims.a.c'],
    }),
    item('persistentvolumeclaims.a.c', { uses: ['persistentvolumes._.v'] }),
    item('persistentvolumes._.v'),
    item('pods.z.broken', { health: 'bad', cause: 'Evicted', node: 'n2', owner: 'jobs.z.forbidden' }),
  ];
  const keys = (all: readonly Item[]) => all.map(({ key }) => key);

  test('relates objects, and puts problems first', () => {
    const { rows, problems } = buildClusterMap(items);
    const [broken, withoutEndpoints, web] = rows;
    expect(rows.map(({ health }) => health)).toEqual(['bad', 'warn', 'good']);
    expect(keys(problems)).toEqual(keys(broken!.tree.leaves));
    expect(withoutEndpoints!.tree.leaves).toMatchObject([{ key: 'services.b.web', status: 'No endpoints' }]);
    expect(keys(web!.entries)).toEqual(['ingresses.a.in', 'services.a.web']);
    expect(web!.tree.branches).toMatchObject([{ item: { name: 'new' }, leaves: [{ name: 'one' }] }]);
    expect(web!.volumes.map(keys)).toEqual([['persistentvolumeclaims.a.c', 'persistentvolumes._.v']]);
  });

  test.each([{ selector: orThrow(parseSelector('app in (web)')) }, { search: 'ONE n1' }])(
    'a filter keeps the owners and the node of a match: %j',
    (filter) => {
      const { rows, nodes, problems } = buildClusterMap(items, filter);
      expect([rows.map(({ id }) => id), nodes.map((node) => node.item.name), problems]).toEqual([
        ['deployments.a.web'],
        ['n1'],
        [],
      ]);
    },
  );

  test('shows every object, whatever its owner references', () => {
    fc.assert(
      fc.property(fc.array(fc.nat(14), { maxLength: 14 }), (owners) => {
        const all = owners.map((owner, index) => item(`pods.a.p${index}`, { owner: `pods.a.p${owner}` }));
        expect(keys(buildClusterMap(all, { search: 'p' }).items).sort()).toEqual(keys(all).sort());
        expect(familyOf('pods.a.p0', all)[0]).toBe('pods.a.p0');
      }),
      SEEDED,
    );
  });
});

test('a route round-trips through its link, and any fragment parses as a route', () => {
  const text = fc.string({ minLength: 1, unit: 'grapheme' });
  const fields = { view: fc.constantFrom(...VIEWS), selector: text, object: text, at: fc.integer() };
  fc.assert(
    fc.property(fc.record(fields, { requiredKeys: ['view'] }), fc.string(), (route, fragment) => {
      expect(parseRoute(formatRoute(route))).toEqual({ ...route });
      expect(VIEWS).toContain(parseRoute(fragment).view);
    }),
    SEEDED,
  );
});

describe('an actor over time', () => {
  const key = 'pods.a.p';
  const history = {
    key,
    commits: [
      { atMs: 10, revision: 1, state: 'placing', cause: { type: 'create', user: 'ann' } },
      { atMs: 20, revision: 2, state: 'placing', cause: { type: 'message' } },
      { atMs: 41, revision: 3, state: 'running', cause: { type: 'message' } },
      { atMs: 60, revision: 4, cause: { type: 'delete' } },
    ] as const,
  };

  test('object history fills gaps in the recorded messages, without duplicates', () => {
    const reported = {
      atMs: 40,
      type: 'message',
      from: 'node/n1',
      to: key,
      name: 'node.reported',
      revision: 3,
    } as const;
    const lines = conversationLines([{ key, messages: [reported], recordedSinceMs: 30 }], [history]);
    expect(
      lines
        .filter((line) => !isRoutine(line))
        .map(({ name, entered, isDerived }) => [name, entered, isDerived]),
    ).toEqual([
      ['create', 'placing', true],
      ['node.reported', 'running', undefined],
      ['removed', 'deleted', true],
    ]);
    expect(partiesOf(lines.toReversed())).toEqual(['api', key, 'node/n1']);
    expect(sinceLastRequest([lines[2]!, lines[0]!], key)).toEqual([lines[0]]);
  });

  test('derives timeline bars and the state at a given time from commits', () => {
    expect(stateBars(history, { startMs: 15, endMs: 100 })).toEqual([
      { startMs: 0, endMs: 26, label: 'placing', tone: 'warn' },
      { startMs: 26, endMs: 45, label: 'running', tone: 'good' },
    ]);
    expect([9, 40, 41, 60].map((atMs) => stateAt(history, atMs))).toEqual([
      undefined,
      'placing',
      'running',
      undefined,
    ]);
  });
});

test('derives a display name for any sender key', () => {
  expect(['node/n1', 'pods._._', 'a.=FF.c', 'my tool'].map((key) => partyOf(key).name)).toEqual([
    'n1',
    'not visible',
    'a.=FF.c',
    'my tool',
  ]);
});

test('every machine is laid out without overlapping states', () => {
  const region = { initial: 'a', states: { a: { on: { go: 'b' } }, b: {} } };
  const both = { type: 'parallel' as const, states: { x: region, y: region }, on: { stop: 'end' } };
  const nested = createMachine({ initial: 'both', states: { both, end: { on: { back: 'both.x.b' } } } });
  for (const machine of [nested, createMachine({}), ...DEFINITIONS.map((one) => one.machine)]) {
    const { states, edges } = layoutStatechart(statechartOf(machine), false);
    const overlaps = states.flatMap((a) =>
      states.filter(
        (b) =>
          a !== b &&
          !(Math.abs(a.x - b.x) * 2 >= a.width + b.width || Math.abs(a.y - b.y) * 2 >= a.height + b.height),
      ),
    );
    expect(overlaps).toEqual([]);
    expect(edges.map(({ path }) => path).join()).not.toMatch(/NaN|undefined/);
  }
  const state = { both: { x: 'a', y: 'b' } };
  expect([stateLabel(state), isActive('both.y', state), isActive('both.x.b', state)]).toEqual([
    'both.x.a, both.y.b',
    true,
    false,
  ]);
});

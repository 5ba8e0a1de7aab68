// The targets and peers that the scheduler gives a world, and the steps that the simulation refuses.
import fc from 'fast-check';
import { ObjectIndex } from '../../../lab/engine/objects.ts';
import { planSchedule } from '../../../lab/engine/plan.ts';
import { Scheduler } from '../../../lab/engine/scheduler.ts';
import type { StepWorld } from '../../../lab/engine/world.ts';
import { ZONE_LABEL } from '../../../lab/engine/zones.ts';
import { parseScenario } from '../../../lab/scenarios/parse.ts';
import type { StepSpec } from '../../../lab/scenarios/spec.ts';
import { runSeed } from '../../../lab/sim/run.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';

const objects = new ObjectIndex();
for (const [index, node] of ['n1', 'n2', 'n3'].entries()) {
  const labels = { [ZONE_LABEL]: index < 2 ? 'east' : 'west' };
  const metadata = { namespace: 'default', name: `db-${index}`, labels: { app: 'db' } };
  objects.set({ key: node, object: { apiVersion: 'v1', kind: 'Node', metadata: { name: node, labels } } });
  objects.set({
    key: metadata.name,
    object: { apiVersion: 'v1', kind: 'Pod', metadata, spec: { nodeName: node } },
  });
}
const DB = { kind: 'Pod', selector: 'app=db' };
const namesOf = (side: readonly { name: string }[] = []) =>
  side.map(({ name }) => name.replace('default/', '')).sort();

async function schedule(step: StepSpec, seed = 1) {
  const calls: { targets: string[]; peers: string[]; direction?: string }[] = [];
  const inject: StepWorld['inject'] = (fault, { targets, peers }) => {
    calls.push({
      targets: namesOf(targets),
      peers: namesOf(peers),
      ...('direction' in fault && { direction: fault.direction }),
    });
    return () => {};
  };
  const world = { objects, inject, injectsTogether: true } as StepWorld;
  const phase = new AbortController();
  const random = seededRandom(seed);
  const onError = jest.fn();
  const scheduler = new Scheduler({
    world,
    random,
    durationMs: Infinity,
    elapsedMs: () => 0,
    signal: phase.signal,
    onError,
    onInjected: () => phase.abort(),
  });
  const plan = planSchedule(parseScenario({ steps: [step] }), random);
  scheduler.add(plan);
  await scheduler.run(plan);
  expect(onError).not.toHaveBeenCalled();
  return { calls, gaps: scheduler.gaps.map(({ message }) => message) };
}

test.each<[StepSpec, string[], string[]]>([
  [{ type: 'node-kill', count: 'all' }, ['n1', 'n2', 'n3'], []],
  [{ type: 'zone-outage', zone: 'east' }, ['n1', 'n2'], []],
  [{ type: 'partition', target: { kind: 'Pod', name: 'db-0' } }, ['n1'], []],
  [{ type: 'partition', target: { kind: 'Pod', name: 'db-0' }, peers: {} }, ['db-0'], ['db-1', 'db-2']],
  [{ type: 'partition', target: { kind: 'Pod', name: 'db-0' }, port: 5432 }, ['db-0'], []],
  [{ type: 'connection-reset', target: 'db-0', peers: 'db-1' }, ['db-0'], ['db-1']],
  [{ type: 'partition', target: 'n1', peers: 'n3' }, ['n1'], ['n3']],
  [{ type: 'partition', target: 'n1', peers: DB }, ['n1'], ['db-1', 'db-2']],
  [{ type: 'network-loss', target: 'db-1', peers: { kind: 'Node', name: 'n3' } }, ['db-1'], ['n3']],
])('%j is one injection into %j, with the peers %j', async (step, targets, peers) => {
  expect((await schedule(step)).calls).toMatchObject([{ targets, peers }]);
});

test('a fault whose peers match nothing is a gap, and does not apply to all traffic', async () => {
  expect(await schedule({ type: 'network-loss', peers: 'gone' })).toEqual({
    calls: [],
    gaps: ['network-loss (spec.steps[0]) found no peer other than its targets. Check its peers'],
  });
});

test.each(['both', 'in', 'out'] as const)(
  'all pods share one peer among them, in direction %s',
  async (direction) => {
    const { calls } = await schedule({
      type: 'partition',
      target: DB,
      count: 'all',
      peers: DB,
      peerCount: 1,
      direction,
    });
    const { peers } = calls[0]!;
    expect(calls).toMatchObject([
      { peers, direction },
      { peers, direction },
    ]);
    expect([...calls.flatMap(({ targets }) => targets), ...peers].sort()).toEqual(['db-0', 'db-1', 'db-2']);
  },
);

test('a delay within one set of pods applies once to each affected direction of a pair', async () => {
  const directions = fc.constantFrom('both' as const, 'in' as const, 'out' as const);
  const property = fc.asyncProperty(
    fc.integer({ min: 1, max: 3 }),
    directions,
    fc.nat(),
    async (count, direction, seed) => {
      const { calls } = await schedule(
        { type: 'network-delay', delay: '1s', target: DB, peers: DB, count, direction },
        seed,
      );
      const links = calls.flatMap((call) =>
        call.targets.flatMap((target) =>
          call.peers.flatMap((peer) => [
            ...(call.direction === 'in' ? [] : [`${target}>${peer}`]),
            ...(call.direction === 'out' ? [] : [`${peer}>${target}`]),
          ]),
        ),
      );
      const expected = count === 3 ? 6 : direction === 'both' ? 4 : 2;
      expect([links.length, new Set(links).size]).toEqual([expected, expected]);
    },
  );
  await fc.assert(property, { seed: 1, numRuns: 40 });
});

test.each<[StepSpec, string]>([
  [{ type: 'partition', peers: 'n2' }, 'a partition with peers'],
  [{ type: 'network-delay', delay: '1s' }, 'network-delay'],
  [{ type: 'network-loss' }, 'network-loss'],
  [{ type: 'partition', port: 5432 }, 'a partition of one port'],
  [{ type: 'connection-refusal' }, 'connection-refusal'],
  [{ type: 'connection-reset' }, 'connection-reset'],
  [{ type: 'disk-stall' }, 'disk-stall'],
  [{ type: 'exec', target: 'db-0', command: ['true'] }, 'exec'],
])('the simulation refuses %j by name', async (step, name) => {
  const scenario = parseScenario({ faults: [{ type: 'random', steps: [step] }] });
  await expect(runSeed({ objects: [], scenario, seed: 1 })).rejects.toThrow(
    `only troupe lab run supports ${name}`,
  );
});

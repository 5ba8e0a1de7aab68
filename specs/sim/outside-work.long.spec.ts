// Users' kinds in `simulate`: faults in invocations, repeated and counted work, streams and deploys.

import { assign, fromPromise, setup } from 'xstate';
import { defineKind, invocationOf, renameStates, withRetry } from '../../index.ts';
import { checkDeterminism, eventually, type RunCode, runSeed, type ScenarioSpec } from '../../lab/index.ts';
import { troupeScenario } from '../support/troupe-scenario.ts';

const ORDER = { apiVersion: 'example.dev/v1', kind: 'Order', metadata: { name: 'first' } };
const CONFIRM = { type: 'send', object: 'order/first', event: { type: 'confirm' }, at: '1s' } as const;
const AGAIN = { target: 'charging', reenter: true };
const ONCE = { type: 'effect-count', effect: 'charge', min: 1, max: 1 } as const;

interface Shape {
  readonly usesKey?: boolean;
  /** `state` enters the state again, which is a new invocation. */
  readonly retry?: 'state' | 'policy';
  readonly waiting?: string;
  readonly options?: object;
}

function order({ usesKey = true, retry = 'policy', waiting = 'open', options }: Shape = {}) {
  const charge = fromPromise(async ({ self }) => usesKey && invocationOf(self).key);
  const machine = setup({
    actors: { charge: retry === 'policy' ? withRetry(charge, { attempts: 20, timeoutMs: 2_000 }) : charge },
  }).createMachine({
    initial: waiting,
    states: {
      [waiting]: { on: { confirm: 'charging' } },
      charging: {
        invoke: { src: 'charge', input: { cents: 5 }, onDone: 'paid', onError: AGAIN },
        after: retry === 'state' ? { 2000: AGAIN } : {},
      },
      paid: {},
    },
  });
  return defineKind({ kind: 'Order', group: 'example.dev', version: 'v1', machine, ...options });
}

const paid = eventually('paid', (cluster) => cluster.actorState('Order', 'first') === 'paid', {
  within: '1m',
});

function optionsOf(spec: ScenarioSpec, code: RunCode, objects = [ORDER]) {
  const defaults = { cluster: { nodes: 1 }, duration: '20s', steps: [CONFIRM] };
  return {
    objects,
    scenario: troupeScenario({ ...defaults, ...spec }),
    seed: 1,
    invariants: [paid],
    ...code,
  };
}

const run = (spec: ScenarioSpec, shape?: Shape) => runSeed(optionsOf(spec, { definitions: [order(shape)] }));

describe.each([
  { type: 'invocation-failure', invocation: 'charge', at: '0s', duration: '3s' },
  { type: 'invocation-delay', delay: '3s', at: '0s', duration: '2s' },
] as const)('$type', (fault) => {
  test('makes a retry that enters the state again repeat the work, which fails by default', async () => {
    const { violation, steps } = await run({ faults: [fault] }, { retry: 'state' });
    expect(violation).toMatchObject({
      invariant: 'work-once',
      message:
        'charge of Order default/first ran twice under different keys, because the first result was lost',
    });
    expect(Object.keys(steps[0]!.hitCounts)).toEqual(['charge of Order']);
  });

  test('does not affect withRetry, whose attempts share a key', async () => {
    const { explanation, warnings, steps } = await run({
      faults: [fault],
      invariants: [{ type: 'work-once' }, ONCE],
    });
    expect([explanation, warnings]).toEqual([[], []]);
    expect(steps[0]!.hits).toBeGreaterThan(0);
  });
});

test('a failure before the work makes any retry safe, and can keep the work from happening', async () => {
  const fault = { type: 'invocation-failure', when: 'before', at: '0s', duration: '3s' } as const;
  const spec = { faults: [fault], invariants: [{ type: 'work-once' } as const, ONCE] };
  const { explanation, steps } = await run(spec, { retry: 'state' });
  expect(explanation).toEqual([]);
  expect(steps[0]!.hits).toBeGreaterThan(10);
  const idle = await runSeed(
    optionsOf({ steps: [], invariants: [ONCE] }, { definitions: [order()], invariants: [] }),
  );
  expect(idle.violation?.message).toContain('charge has never taken effect');
});

test('a crash after each step repeats work that has no key, and the run replays', async () => {
  const spec = { faults: [{ type: 'step-crash' } as const], invariants: [ONCE], duration: '40s' };
  const keyed = await checkDeterminism(optionsOf(spec, { definitions: [order()] }));
  expect([keyed.explanation, keyed.divergence]).toEqual([[], undefined]);
  expect(keyed.steps[0]!.hitCounts).toEqual({ 'a transition of Order': 2, 'charge of Order': 1 });
  const { violation, warnings } = await run(spec, { usesKey: false });
  expect(violation?.message).toBe('charge of Order default/first has taken effect 2 times');
  expect(warnings).toEqual([expect.stringContaining('pass invocationOf(self).key')]);
  const byInput = await run({ ...spec, invariants: [{ ...ONCE, by: 'input' }] }, { usesKey: false });
  expect(byInput.explanation).toEqual([]);
});

test('a kind consumes the messages that steps publish, across crashes', async () => {
  const machine = setup({ types: { context: {} as { sum: number } } }).createMachine({
    context: { sum: 0 },
    on: { add: { actions: assign({ sum: ({ context, event }) => context.sum + event.amount }) } },
  });
  const subscribes = [{ stream: 'ITEMS', subject: 'items.*', actor: ({ tokens }: any) => tokens[1] }];
  const Total = defineKind({ kind: 'Total', group: 'example.dev', version: 'v1', machine, subscribes });
  const add = (amount: number) =>
    ({ type: 'publish', subject: 'items.a', data: { type: 'add', amount }, at: '2s' }) as const;
  const invariants = [
    eventually('sum', (cluster) => cluster.get('Total', 'a')?.status.context.sum === 7, { within: '1m' }),
  ];
  const faults = [{ type: 'host-crash', count: 'all', at: '3s', duration: '5s' } as const];
  const optionsFor = (spec: ScenarioSpec) => optionsOf(spec, { definitions: [Total], invariants }, []);
  const result = await checkDeterminism(optionsFor({ steps: [add(1), add(2), add(4)], faults }));
  expect([result.explanation, result.divergence]).toEqual([[], undefined]);
  await expect(runSeed(optionsFor({ steps: [add(1)], streams: { ITEMS: ['other.>'] } }))).rejects.toThrow(
    'items.*',
  );
});

describe('deploy', () => {
  const deploy = { type: 'deploy', release: 'next', interval: '2s', timeout: '10s' } as const;
  const to = (next: Shape, spec: ScenarioSpec) =>
    runSeed(
      optionsOf(
        { duration: '1m', endAfterSteps: true, ...spec },
        { definitions: [order()], releases: { next: [order(next)] } },
      ),
    );

  test('continues the actors in the next release, and their invocations under the same key', async () => {
    const upgrades = [renameStates({ up: { open: 'unpaid' }, down: { unpaid: 'open' } })];
    const faults = [{ type: 'invocation-delay', delay: '1h', at: '0s', duration: '8s' } as const];
    const spec = { steps: [CONFIRM, deploy], faults, invariants: [{ type: 'work-once' } as const, ONCE] };
    const { explanation, steps } = await to({ waiting: 'unpaid', options: { upgrades } }, spec);
    expect(explanation).toEqual([]);
    expect(steps.at(-1)!.hitCounts).toEqual({ h1: 1, h2: 1 });
  });

  test('gives upgrades an input that is stored in a page', async () => {
    const text = 'x'.repeat(10_000);
    const machine = setup({ actors: { charge: fromPromise(async () => {}) } }).createMachine({
      initial: 'open',
      states: {
        open: { on: { confirm: 'charging' } },
        charging: { invoke: { src: 'charge', input: text, onDone: 'paid' }, after: { 100: {} } },
        paid: {},
      },
    });
    const inputs = new Set<unknown>();
    const see = (record: any) => {
      for (const { input } of Object.values<any>(record.actor.machine?.actors ?? {})) inputs.add(input);
      return record;
    };
    const definitions = [order({ options: { machine, upgrades: [{ name: 'see', up: see, down: see }] } })];
    const steps = [deploy, { type: 'apply', objects: [ORDER] }, CONFIRM] as any;
    const faults = [{ type: 'invocation-delay', delay: '2s', at: '0s', duration: '30s' } as const];
    const code = { definitions, releases: { next: [order({ options: { machine } })] } };
    const { explanation } = await runSeed(optionsOf({ duration: '30s', steps, faults }, code, []));
    expect([explanation, inputs.has(text), inputs.has(null)]).toEqual([[], true, false]);
  });

  test('fails if the release cannot continue an actor', async () => {
    const { violation } = await to({ waiting: 'unpaid' }, { steps: [deploy] });
    expect(violation).toMatchObject({ invariant: 'deploy', subject: 'h1' });
    expect(violation!.message).toMatch(/^h1 refuses the release: .*"open"/);
  });

  test('names the releases if it has another', async () => {
    await expect(to({}, { steps: [{ ...deploy, release: 'v3' }] })).rejects.toThrow(
      'the releases are initial, next',
    );
  });
});

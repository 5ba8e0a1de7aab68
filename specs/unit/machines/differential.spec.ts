// Compares Troupe with xstate's `createActor` on generated statecharts and events, with crashes of the host between
// events. `SEED=7` replays one seed, and `SEEDS=1000` runs more of them.
import { createActor } from 'xstate';
import { defineKind } from '../../../index.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { EVENTS, generateChart, Outside, TICK_MS } from '../../support/generated-charts.ts';
import { MachineHost } from '../../support/machine-host.ts';

const { SEED, SEEDS = '20' } = process.env;
const seeds = SEED
  ? SEED.split(',').map(Number)
  : Array.from({ length: Number(SEEDS) }, (_, index) => index + 1);
const MOVES = 30;

/** The observable state of an actor and of its descendants. */
function outline({ status, value, context, output, error, children = {} }: any): unknown {
  if (status !== 'active') return { status, output, error: error?.message };
  const refs = context?.refs?.map((ref: any) => [ref.id, outline(ref.getSnapshot())]);
  const plain =
    typeof context === 'object'
      ? { ...context, refs, error: context.error && String(context.error) }
      : context;
  return {
    // The text also shows the order of parallel regions.
    value: JSON.stringify(value),
    context: plain,
    children: Object.entries<any>(children).map(([id, child]) => [id, outline(child.getSnapshot())]),
  };
}

/** One chart, running both under `createActor` and in Troupe, on one clock. */
async function startBoth(seed: number) {
  const [expected, actual] = [new Outside(), new Outside()];
  const Chart: any = defineKind({
    kind: 'Chart',
    machine: generateChart(seed, actual),
    crashLimit: Infinity,
  });
  const host = await MachineHost.start(Chart);
  const { clock, api, world } = host;
  world.network.bus('tap').subscribe('troupe.spec.fact.>', ({ data }) => {
    const { event } = JSON.parse(Buffer.from(data).toString()).data;
    if (event?.type) actual.actions.push(`emitted ${JSON.stringify(event)}`);
  });
  const oracle = createActor(generateChart(seed, expected), {
    input: { label: 'root' },
    clock: { setTimeout: (run, ms) => clock.after(ms, run), clearTimeout: (timer) => timer.cancel() },
  });
  oracle.subscribe({ error: () => {} });
  oracle.on('*', (event: any) => expected.actions.push(`emitted ${JSON.stringify(event)}`));
  const stored = () => {
    const [entry] = host.service.hosts[0]!.view.all(Chart.kind.plural);
    return Chart.stepper.read(Chart.layout.stateOf(entry!.record)).snapshotOf(0);
  };
  return { host, oracle, expected, actual, stored, actor: api.actor(Chart, 'a') as any };
}

/** What a run did since the last call. Facts travel on the bus, so they are ordered only among themselves. */
function takeActivity(outside: Outside, wereRunning: readonly string[]) {
  const running = [...outside.running.keys()].sort();
  const actions = outside.actions.splice(0);
  return {
    running,
    actions: actions.filter((text) => !text.startsWith('emitted')),
    emitted: actions.filter((text) => text.startsWith('emitted')),
    // Troupe does not start a callback that the same step has stopped.
    received: outside.received
      .splice(0)
      .filter(([label]) => running.includes(label) || wereRunning.includes(label)),
  };
}

const rows = seeds.map((seed) => ({ seed, tag: seed > 2 ? ' [long]' : '' }));

test.each(rows)('seed $seed behaves as under createActor$tag', async ({ seed }) => {
  const { host, oracle, expected, actual, stored, actor } = await startBoth(seed);
  const { clock } = host;
  const random = seededRandom(seed).fork('moves');
  const moves: string[] = [];
  let running: string[] = [];
  /** An unhandled error stops the oracle. In Troupe it fails the request that caused it, which ends the comparison. */
  const request = async (work: Promise<unknown>) => {
    const hasFailed = oracle.getSnapshot().status === 'error';
    const outcome = await clock.until(work).then(
      () => 'applied',
      (error) => (error.code === 'STEP_FAILED' ? 'failed' : error),
    );
    expect({ moves, outcome }).toEqual({ moves, outcome: hasFailed ? 'failed' : 'applied' });
    return !hasFailed;
  };
  oracle.start();
  let isApplied = await request(actor.apply({ label: 'root' }));
  while (isApplied) {
    await clock.advance(0);
    // An exception stops the oracle, while Troupe keeps the state and repeats the timer or result.
    const failure = host.world.lines.find(({ message }) => message === 'step failed');
    if (failure) {
      expect(failure.fields!.message).toContain((oracle.getSnapshot().error as Error).message);
      break;
    }
    const activity = takeActivity(expected, running);
    const now = { moves, state: outline(stored()), ...takeActivity(actual, running) };
    expect(now).toEqual({ moves, state: outline(oracle.getSnapshot()), ...activity });
    running = activity.running;
    if (moves.length === MOVES || oracle.getSnapshot().status !== 'active') break;
    const draw = random.next();
    if (draw < 0.25) {
      const tickAt = clock.now() + TICK_MS;
      moves.push(draw < 0.12 ? 'crash' : 'wait');
      if (draw < 0.12) await host.crash();
      await clock.advance(tickAt - clock.now());
    } else if (draw < 0.5 && running.length > 0) {
      const [label, n] = [running[random.below(running.length)]!, moves.length];
      const isSuccess = random.next() < 0.75;
      moves.push(`${isSuccess ? 'succeed' : 'fail'} ${label}`);
      for (const { running: all } of [expected, actual]) {
        if (isSuccess) all.get(label)!.succeed(n);
        else all.get(label)!.fail(new TypeError(`error ${n}`));
      }
    } else {
      const event = { type: EVENTS[random.below(EVENTS.length)]!, n: moves.length };
      moves.push(event.type);
      oracle.send(event);
      isApplied = await request(actor.send(event));
    }
  }
  expect(host.world.lines.filter(({ message }) => message === 'machine error')).toEqual([]);
  host.service.crash();
});

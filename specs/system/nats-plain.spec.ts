// A program in a pod is never worse off than on a nats-server with default settings. The usual patterns run on both
// sides at once, each event happens to both, and the callers' records decide. `-t TITLE` selects one event.
import { mkdtempSync, rmSync } from 'node:fs';
import { retry } from '../../messaging/retry.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { slowdown, waitLimit } from '../support/load.ts';
import { type BareMachines, startBareMachines } from '../support/members/bare-machines.ts';
import { Machine } from '../support/members/machine.ts';
import { newerServer } from '../support/newer-server.ts';
import * as events from '../support/plain-nats/events.ts';
import { PlainSide } from '../support/plain-nats/plain-side.ts';
import { PodSide } from '../support/plain-nats/pod-side.ts';
import {
  callerOf,
  createStreams,
  javaScriptServices,
  otherServices,
  PATTERNS,
  type Service,
} from '../support/plain-nats/programs.ts';
import { disadvantages, type Outcome, outcomeOf, untilServed } from '../support/plain-nats/verdict.ts';
import { type RealCluster, startRealCluster } from '../support/real-cluster.ts';

jest.setTimeout(300_000);

interface Stage {
  readonly title: string;
  readonly members: number;
  services(): Service[] | Promise<Service[]>;
  /** Events without `[long]` run in the gate. */
  readonly short?: readonly events.Event[];
  readonly long: readonly events.Event[];
}

const directory = mkdtempSync('/tmp/troupe-plain-');
const lifetime = `${events.SHORT_LIFETIME_MS / 1_000}s`;
const shortLived = (services: Service[]) =>
  services.map((one) => ({ ...one, grant: { ...one.grant, lifetime } }));

const STAGES: Stage[] = [
  {
    title: 'nats.js on one machine',
    members: 1,
    services: javaScriptServices,
    short: [events.KILLED_AGENT, events.ROLLOUT],
    long: [
      events.KILLED_PROXY,
      events.CHANGED_GRANT,
      events.BLOCKED_HANDLER,
      events.BUSY_NEIGHBOUR,
      events.RESTARTED_SERVER,
      events.FROZEN_SERVER,
      events.LISTEN,
    ],
  },
  {
    title: 'nats.js with short-lived credentials',
    members: 1,
    services: () => shortLived(javaScriptServices()),
    long: [events.RENEWAL],
  },
  {
    title: 'Go, Python and C',
    members: 1,
    services: async () => shortLived(await otherServices(directory)),
    long: [
      events.RENEWAL,
      events.ROLLOUT,
      events.CHANGED_GRANT,
      events.KILLED_PROXY,
      events.RESTARTED_SERVER,
    ],
  },
  {
    title: 'nats.js on three members',
    members: 3,
    services: javaScriptServices,
    long: [events.LOST_MEMBER, events.FROZEN_MEMBER, events.LOST_SERVER],
  },
];

let cluster: RealCluster;
let lab: BareMachines;
/** This computer, and two machines of the lab that have no pods. */
let machines: Machine[];

async function grow(): Promise<void> {
  const [first, ...others] = machines as [Machine, ...Machine[]];
  const invitation = await first.must(['member', 'invite', '--yes', '--listen', first.address]);
  for (const machine of others) expect(await machine.join(invitation)).toMatchObject({ code: 0 });
}

function brokenPromises({ results, disconnections }: Outcome, { promises = [] }: events.Event): string[] {
  const broken = Object.entries(results).flatMap(([name, { lost, waitMs, errors }]) => [
    promises.includes('no loss') && lost > 0 && `${name}: ${lost} were lost [${errors}]`,
    promises.includes('replies within 8 s') &&
      !PATTERNS[name]!.usesJetStream &&
      waitMs > 8_000 + 1_000 * (slowdown() - 1) &&
      `${name}: no reply for ${waitMs} ms`,
  ]);
  if (promises.includes('no disconnection') && disconnections > 0)
    broken.push(`${disconnections} disconnections`);
  return broken.filter((line) => line !== false);
}

/** Prints the losses, repeats and longest wait of each pattern, for the pods and for plain NATS. */
function report(title: string, pods: Outcome, plain: Outcome): void {
  const cells = (name: string) =>
    [pods, plain].map(({ results }) => {
      const { lost, repeated, waitMs } = results[name] ?? {};
      return `${lost} lost, ${repeated} repeated, ${waitMs} ms`.padEnd(34);
    });
  const rows = Object.keys(plain.results).map((name) => `  ${name.padEnd(16)}${cells(name).join('plain: ')}`);
  process.stderr.write(`${title}\n${rows.sort().join('\n')}\n`);
}

beforeAll(async () => {
  lab = await startBareMachines(3);
  cluster = await startRealCluster({ runtime: 'containerd', env: newerServer });
  machines = [new Machine('n1', lab.uplink, cluster.directory), ...lab.machines.slice(1)];
});

afterAll(async () => {
  const left = [await cluster?.remove(), await lab?.remove()];
  rmSync(directory, { recursive: true, force: true });
  expect(left).toEqual([[], []]);
});

describe.each(STAGES)('$title:', ({ members, services, short = [], long }) => {
  let scene: events.Scene;
  let patterns: string[];
  const sides = () => [scene.pods, scene.plain];
  const unserved = () => Promise.all(sides().map((side) => untilServed(side, patterns)));

  beforeAll(async () => {
    if (members > 1) await grow();
    const programs = await services();
    const [pods, plain] = [new PodSide(directory, cluster), new PlainSide(directory, members)];
    scene = { pods, plain, services: programs, machines };
    patterns = programs.flatMap((service) => service.patterns);
    if (members > 1) await machines[0]!.untilHealthy(members);
    const prepare = async (side: PodSide | PlainSide) => {
      // The servers of a new cluster first elect a leader.
      const patience = { clock: systemClock(), delayMs: 500, ...waitLimit(30_000) };
      await retry(patience, undefined, async () => createStreams(await side.manager(), members));
      await Promise.all(programs.map((service) => side.start(service)));
      await side.start(callerOf(patterns));
    };
    await Promise.all(sides().map(prepare));
  });

  afterAll(() => Promise.all(sides().map((side) => side.remove())));

  test.each(
    [...short, ...long.map((event) => ({ ...event, title: `${event.title} [long]` }))].map(
      (event) => [event.title, event] as const,
    ),
  )('%s', async (title, event) => {
    if (members > 1) await machines[0]!.untilHealthy(members);
    expect(await unserved()).toEqual([[], []]);
    const since = Date.now();
    await event.happen(scene);
    const stopped = await unserved();
    const end = Date.now();
    const [pods, plain] = (await Promise.all(sides().map((side) => outcomeOf(side, since, end)))) as [
      Outcome,
      Outcome,
    ];
    report(title, pods, plain);
    const worse = disadvantages(pods, plain, event.chance);
    expect({ stopped, worse, broken: brokenPromises(pods, event) }).toEqual({
      stopped: [[], []],
      worse: [],
      broken: [],
    });
  });
});

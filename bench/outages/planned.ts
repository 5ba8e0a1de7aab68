// Counts the requests that pods lose in each planned event, and after a power cut. Three members of a lab each have
// one caller, and together send 100 requests a second to three replicas.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { killMachine, readLab } from '../../lab/machines/lab.ts';
import { labPaths } from '../../lab/machines/plan.ts';
import { poll } from '../../messaging/retry.ts';
import { systemClock } from '../../messaging/system/index.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { LIMIT_MS, MAIN } from '../command.ts';
import { type Figure, selected } from '../figures.ts';
import { callerOf, type Losses, PodLoad, SERVICE } from '../patterns/pod-load.ts';
import { accountOf, deploymentOf, type Program } from '../patterns/pods.ts';
import { Computer, listOf, troupe } from './computer.ts';

const MEMBERS = ['n1', 'n2', 'n3'];
const RATE = 100;
const CALLER = callerOf((1_000 * MEMBERS.length) / RATE);
const REPLICAS = 3;
const UP = 'up --detach --wait 200s';
/** The pods of a ServiceAccount take turns, and the previous credential is revoked after the last. */
const TURNS_MS = 20_000;

class Lab implements Disposable {
  readonly directory = mkdtempSync('/tmp/tlab-');
  readonly #flags = ['--name', `bench${process.pid}`, '--directory', this.directory];

  constructor() {
    process.once('exit', this[Symbol.dispose]);
  }

  lab(line: string, ...command: string[]): Promise<string> {
    return troupe(['lab', ...line.split(' '), ...this.#flags, ...command]);
  }

  run(line: string, input?: string): Promise<string> {
    return troupe(['--context-file', labPaths(this.directory).context, ...line.split(' ')], input);
  }

  on(member: string, line: string): Promise<string> {
    const directory = ['--directory', labPaths(this.directory).machine(member)];
    return this.lab(`exec ${member}`, '--', process.execPath, MAIN, ...line.split(' '), ...directory);
  }

  async pods(app: string): Promise<Pod[]> {
    return JSON.parse(await this.run(`get pods -l app=${app} -o json`)).items;
  }

  async declare(program: Program, added: Program['grant']): Promise<void> {
    await this.run('apply -f -', listOf([accountOf({ ...program, grant: { ...program.grant, ...added } })]));
  }

  /** Resolves when the service has these replicas, and no others. */
  async untilReplicas(count = REPLICAS): Promise<void> {
    await this.run('rollout status deployment/service');
    await this.#until(`${count} replicas`, async () => (await this.pods('service')).length === count);
  }

  untilHealthy(): Promise<void> {
    return this.#until('healthy members', () => this.on('n1', 'member list').then(Boolean, () => false));
  }

  async #until(what: string, isDone: () => Promise<boolean>): Promise<void> {
    if (await poll({ clock: systemClock(), delayMs: 2_000, withinMs: 200_000 }, undefined, isDone)) return;
    throw new Error(`the lab has no ${what}`);
  }

  readonly [Symbol.dispose] = (): void => {
    process.off('exit', this[Symbol.dispose]);
    spawnSync(process.execPath, [MAIN, 'lab', 'down', ...this.#flags], { timeout: LIMIT_MS });
    rmSync(this.directory, { recursive: true, force: true });
  };
}

async function changeGrant(lab: Lab, program: Program): Promise<void> {
  for (const added of [{ buckets: 'audit' }, {}] as Program['grant'][]) {
    await lab.declare(program, added);
    await sleep(TURNS_MS);
  }
}

const EVENTS: Readonly<Record<string, (lab: Lab) => Promise<unknown>>> = {
  async rollout(lab) {
    await lab.run('rollout restart deployment/service');
    await lab.untilReplicas();
  },

  async 'scale-down'(lab) {
    for (const count of [1, REPLICAS]) {
      await lab.run(`scale deployment/service --replicas ${count}`);
      await lab.untilReplicas(count);
    }
  },

  async drain(lab) {
    const { nodeName } = (await lab.pods('service'))[0]!.spec!;
    await lab.run(`drain ${nodeName} --ignore-daemonsets`);
    await lab.untilReplicas();
    await lab.run(`uncordon ${nodeName}`);
  },

  'service-grant': (lab) => changeGrant(lab, SERVICE),

  'caller-grant': (lab) => changeGrant(lab, CALLER),

  async renewal(lab) {
    for (const program of [SERVICE, CALLER]) await lab.declare(program, { lifetime: '20s' });
    await sleep(2 * TURNS_MS);
    for (const program of [SERVICE, CALLER]) await lab.declare(program, {});
    await sleep(TURNS_MS);
  },

  async 'agent-restart'(lab) {
    for (const member of MEMBERS) await lab.on(member, `${UP} --max-pods 50`);
  },

  async 'member-restart'(lab) {
    for (const member of MEMBERS) {
      await lab.on(member, 'stop --keep-containers');
      await lab.on(member, UP);
      await lab.untilHealthy();
    }
  },

  async 'key-rotation'(lab) {
    await lab.on('n1', 'keys rotate all');
    await sleep(30_000 + 5_000 * REPLICAS);
    await lab.on('n1', 'keys retire all --force');
    await lab.untilHealthy();
  },
};

function figuresOf(name: string, { sent, lost, waitMs }: Losses): Figure[] {
  return [
    { name: `planned-${name}-lost`, value: lost.length, unit: 'requests', baseline: sent },
    { name: `planned-${name}-wait`, value: waitMs, unit: 'ms' },
  ];
}

/** The time from the cut until the last request that failed on another machine was sent. */
async function cutPower(lab: Lab, load: PodLoad, member: string): Promise<Figure[]> {
  const plan = readLab(lab.directory)!;
  const caller = (await lab.pods('caller')).find(({ spec }) => spec!.nodeName === member)!.metadata.name;
  load.ended.add(caller);
  const cutAt = Date.now();
  await killMachine(plan, plan.machines[MEMBERS.indexOf(member)]!, { clock: systemClock() });
  await sleep(10_000);
  const losses = await load.lossesSince(cutAt);
  await lab.lab(`start ${member}`);
  await lab.untilHealthy();
  await lab.untilReplicas();
  await lab.run('rollout status daemonset/caller');
  load.ended.delete(caller);
  const lastAt = Math.max(cutAt, ...losses.lost.map(({ sentAt }) => sentAt));
  const name = `power-cut-${member}`;
  return [{ name: `planned-${name}`, value: lastAt - cutAt, unit: 'ms' }, ...figuresOf(name, losses)];
}

/** A member's address cannot change, so this event happens on a single machine. */
async function listen(): Promise<Figure[]> {
  using load = new PodLoad();
  using computer = new Computer('m1');
  await computer.upWithContainers();
  const programs = [{ ...SERVICE, replicas: REPLICAS }, callerOf(1_000 / RATE)];
  const objects = programs.flatMap((one) => [accountOf(one), deploymentOf(one, load.records.directory)]);
  await computer.apply(objects);
  await load.untilCalm();
  const since = Date.now();
  await computer.run([...UP.split(' '), '--listen', '127.0.0.2']);
  return figuresOf('listen', await load.lossesSince(since));
}

/** `planned-EVENT-lost`, whose baseline is the number of requests, and `planned-EVENT-wait`. EVENTS selects some. */
export async function* plannedEvents(): AsyncIterable<Figure> {
  const names = selected('EVENTS', ['listen', ...Object.keys(EVENTS), 'power-cut']);
  if (names.includes('listen')) yield* await listen();
  if (names.every((name) => name === 'listen')) return;

  using load = new PodLoad();
  using lab = new Lab();
  await lab.lab(`up --members ${MEMBERS.length} --image busybox --profile troupe`);
  const service = deploymentOf({ ...SERVICE, replicas: REPLICAS }, load.records.directory);
  const { selector, template } = deploymentOf(CALLER, load.records.directory).spec;
  const callers = {
    ...service,
    kind: 'DaemonSet',
    metadata: { name: CALLER.name },
    spec: { selector, template },
  };
  await lab.run('apply -f -', listOf([accountOf(SERVICE), accountOf(CALLER), service, callers]));
  await lab.run('rollout status daemonset/caller');
  await lab.untilReplicas();

  // The power cuts come first, while each member has one replica.
  for (const member of names.includes('power-cut') ? MEMBERS : []) {
    await load.untilCalm();
    yield* await cutPower(lab, load, member);
  }
  for (const [name, happen] of Object.entries(EVENTS).filter(([one]) => names.includes(one))) {
    await load.untilCalm();
    const since = Date.now();
    await happen(lab);
    yield* figuresOf(name, await load.lossesSince(since));
  }
}

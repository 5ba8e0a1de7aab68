// One actor of a generated chart. It runs the kernel's pure steps without a host, and remembers what really happened.
import { createActor, createMachine } from 'xstate';
import { isOutdated, nodesOf, upgradeStep } from '../../../actors/machines/index.ts';
import { releaseOf } from '../../../actors/machines/lifecycle/release.ts';
import { needsUpgradeNow } from '../../../actors/machines/lifecycle/upgrade-record.ts';
import { activeMachines } from '../../../actors/machines/xstate/declarations.ts';
import { REPORT } from '../../../actors/machines/xstate/protocol.ts';
import { downgradeRecord, upgradeRecord } from '../../../actors/runtime/store/record/versions.ts';
import { defineKind } from '../../../library/actors/index.ts';
import { type Dice, machineOf, type Node } from './chart.ts';

let notes: number[] = [];

export type Release = ReturnType<typeof releaseFor>;

/** With `isChild`, the chart runs as the child machine "child". */
export function releaseFor(root: Node, isChild: boolean, upgrades: any[]) {
  const child = machineOf(root, (uid) => void notes.push(uid));
  const states = { running: { invoke: { src: 'child', onDone: 'ended' } }, ended: {} };
  const machine = isChild ? createMachine({ initial: 'running', states }, { actors: { child } }) : child;
  const kind: any = defineKind({ kind: 'Order', machine, ...(upgrades.length > 0 && { upgrades }) });
  /** The uid of each invoke and timer, by xstate's ID. */
  const uids = new Map<string, number>(
    nodesOf(child.root).flatMap(({ invoke, id, meta }) => [
      ...invoke.map((one, at) => [one.id, meta.works[at].uid]),
      ...meta.timers.map(({ uid, delay }: any) => [`xstate.after.${delay}.${id}`, uid]),
    ]),
  );
  return { root, isChild, kind, uids, version: upgrades.length + 1 };
}

export class Actor {
  record: any = { object: { metadata: { name: 'a' } }, actor: { deadlines: {} } };
  release: Release;
  nowMs = 0;
  /** The refs under which each work has run. An idempotency key is the actor's uid and a ref. */
  readonly keys = new Map<number, Set<number>>();
  /** The work that has finished, and the timers that have fired. */
  readonly ended = new Set<number>();
  readonly notes: number[] = [];
  private reports = 0;

  constructor(release: Release) {
    this.release = release;
    this.commit(() => release.kind.stepper.start({}, 0, 'a'));
  }

  copy(): Actor {
    const { record, keys, ended, notes } = this;
    return Object.assign(Object.create(Actor.prototype), this, {
      record: JSON.parse(JSON.stringify(record)),
      keys: new Map([...keys].map(([uid, refs]) => [uid, new Set(refs)])),
      ended: new Set(ended),
      notes: [...notes],
    });
  }

  /** Undefined once the chart has ended. */
  get machine() {
    const { kind, isChild } = this.release;
    return activeMachines(kind.stepper.charts, this.record.actor)[isChild ? 1 : 0];
  }

  get running() {
    const { actors = {} } = this.record.actor.machine ?? {};
    return Object.entries<any>(actors).flatMap(([ref, child]) => {
      if (!child.isInvocation) return [];
      const key = child.id === 'attempt' ? child.parent : Number(ref);
      return { uid: this.release.uids.get(actors[key].id)!, ref: Number(ref), key, input: child.input };
    });
  }

  get pending() {
    const { deadlines, machine } = this.record.actor;
    const timers = Object.entries<number>(this.machine ? deadlines : {}).map(([deadline, at]) => {
      const id = machine?.timers?.[deadline]?.id ?? deadline;
      return { uid: this.release.uids.get(id)!, deadline, at, since: at - Number(id.split('.')[2]) };
    });
    return timers.sort((left, right) => left.at - right.at);
  }

  /** Finishes some work, fires the next timer or sends an event. */
  advance(dice: Dice): void {
    const results = this.running.map(({ uid, ref }) => () => {
      this.ended.add(uid);
      this.report({ type: 'done', from: ref, value: uid });
    });
    const timers = this.pending.slice(0, 1).map(({ uid, deadline, at }) => () => {
      this.ended.add(uid);
      this.nowMs = Math.max(this.nowMs, at);
      delete this.record.actor.deadlines[deadline];
      this.send({ type: deadline });
    });
    dice.pick([...results, ...timers, ...timers, () => this.leave()])();
  }

  /** Leaves an innermost state. */
  private leave(): void {
    const { machine } = this;
    const type = machine?.nodes.flatMap(({ config }) => Object.keys(config.on ?? {})).at(-1);
    if (type) this.report({ type: 'event', to: machine!.ref, event: { type } });
  }

  /** Returns a function that is false if a host would have waited for the next message. Throws `UpgradeNeeded`. */
  deploy(release: Release, releases: any): () => boolean {
    const { kind, version } = release;
    if (version < this.release.version)
      this.record = downgradeRecord(this.record, this.release.kind, version);
    const { record } = this;
    this.release = release;
    if (isOutdated(record, kind)) this.commit(() => this.upgrade(kind, releases));
    notes = [];
    return () => needsUpgradeNow(record, kind, this.nowMs, releases);
  }

  private upgrade(kind: any, releases: any) {
    const record = upgradeRecord(this.record, kind, 'a');
    return { ...upgradeStep(record, kind, this.nowMs, releases), deadlines: { ...record.actor.deadlines } };
  }

  private report(report: object): void {
    this.send({ type: 'report', [REPORT]: { ...report, id: `r${++this.reports}` } });
  }

  private send(event: object): void {
    const { stepper, layout } = this.release.kind;
    this.commit(() => stepper.step(layout.stateOf(this.record), event, this.nowMs));
  }

  private commit(run: () => any): void {
    notes = this.notes;
    const { kind, version } = this.release;
    const { value, context, machine, arm, disarm, deadlines = this.record.actor.deadlines } = run();
    for (const id of disarm) delete deadlines[id];
    for (const [id, delayMs] of arm) deadlines[id] = this.nowMs + delayMs;
    const actor: any = { value, context, machine, deadlines, version };
    const object = { ...this.record.object, status: kind.status(actor) };
    actor.release = releaseOf({ object, actor }, kind);
    this.record = JSON.parse(JSON.stringify({ object, actor }));
    for (const { uid, key } of this.running) this.keys.set(uid, (this.keys.get(uid) ?? new Set()).add(key));
  }
}

/** Starts plain xstate in these states, and gives it the results and timers of `ended`. Returns where it rests. */
export function underXstate({ root, uids }: Release, states: number[], ended: Set<number>) {
  const clock = { setTimeout: () => 0, clearTimeout: () => {} };
  const actor: any = createActor(
    machineOf(root, () => {}, states),
    { clock },
  ).start();
  const timers = Object.values<any>(actor.system.getSnapshot()._scheduledEvents).map(({ id }) => id);
  const works = Object.keys(actor.getSnapshot().children);
  for (const id of [...works, ...timers])
    if (ended.has(uids.get(id)!) && actor.getSnapshot().status === 'active')
      actor.send({ type: works.includes(id) ? `xstate.done.actor.${id}` : id });
  const { _nodes: nodes, status } = actor.getSnapshot();
  return {
    states: status === 'active' ? (nodes as any[]).map(({ meta }) => meta.uid as number) : [],
    open: [...works, ...timers].map((id) => uids.get(id)!).filter((uid) => !ended.has(uid)),
  };
}

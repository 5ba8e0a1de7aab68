// One generated history of a kind's data: two branches with an edit each, their merges, rollbacks and simultaneous
// starts, on hosts with a store. After each step, every actor has the model's values, or is listed as stuck.
import { assign, createMachine } from 'xstate';
import type { KindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import { requestRollback } from '../../../client/actor-rollback.ts';
import { defineHandlers, defineKind, upgradeState } from '../../../library/actors/index.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { latestFirst, releasesOf } from '../../../schemas/custom/releases.ts';
import { startFrozen } from '../simultaneous-starts.ts';
import { startKinds } from '../user-kinds.ts';
import { Dice } from './chart.ts';
import { drawEdit, drawField, type Edit, Shape, upgradeFor } from './shape.ts';

const ACTORS = ['ada', 'bob', 'eve'];
const STEPS = 4;
/** Longer than a message waits for a release that has stopped. */
const WAIT_MS = 130_000;

interface Release {
  readonly name: string;
  readonly shape: Shape;
  readonly kind: any;
  /** The names of its upgrades. */
  readonly upgrades: string[];
}

/** The values that an actor was given, the last ones first, with the fields that a release has lacked since. */
interface Model {
  readonly values: object[];
  readonly unknown: Set<number>;
}

function kindFor(name: string, shape: Shape, isMachine: boolean, hasSchema: boolean): any {
  const upgrades = shape.edits.flatMap((edit) => upgradeFor(edit) ?? []);
  const schema: any = hasSchema ? shape.schema() : undefined;
  const filled = (data: object, seed: number) => ({
    ...Object.fromEntries(Object.keys({ ...data, ...shape.initial() }).map((key) => [key, undefined])),
    ...shape.show(shape.draw(new Dice(seededRandom(seed)))),
  });
  if (!isMachine)
    return defineHandlers({
      kind: 'Account',
      state: shape.initial(),
      stateSchema: schema,
      upgrades: upgrades.map((one) => upgradeState(one)),
      queries: { view: ({ state }: any) => ({ name, data: state }) },
      mutations: {
        fill: ({ state }: any, seed: number) => Object.assign(state, filled(state, seed)) && { name },
      },
    } as any);
  const onContext = (convert: (data: any) => object) => (record: any) => ({
    ...record,
    actor: { ...record.actor, context: convert(record.actor.context) },
  });
  const fill = { actions: assign(({ context, event }: any) => filled(context, event.seed)) };
  return defineKind({
    kind: 'Account',
    machine: createMachine({ context: shape.initial(), on: { fill } } as any),
    contextSchema: schema,
    upgrades: upgrades.map((one) => ({ name: one.name, up: onContext(one.up), down: onContext(one.down) })),
    replies: { view: ({ context }: any) => ({ name, data: context }), fill: () => ({ name }) },
  } as any);
}

const startsWith = (all: string[], start: string[]) => start.every((one, at) => all[at] === one);

/** True if `next` only adds edits to `former` that lose no data, and appends their upgrades. */
function isSafeAfter(former: Release, next: Release): boolean {
  const added = next.shape.edits.filter((edit) => !former.shape.edits.includes(edit));
  return (
    former.shape.edits.every((edit) => next.shape.edits.includes(edit)) &&
    startsWith(next.upgrades, former.upgrades) &&
    added.every(({ type, isForgotten }) => type !== 'narrow' && !isForgotten)
  );
}

export async function runHistory(seed: number) {
  const dice = new Dice(seededRandom(seed));
  const [isMachine, hasSchema] = [dice.chance(0.4), dice.chance(0.6)];
  const fields = dice.some([2, 3, 4], () => drawField(dice));
  const one = drawEdit(dice, fields, hasSchema);
  const other = drawEdit(dice, fields, hasSchema, one);
  const branches: Record<string, Edit[]> = {
    base: [],
    a: [one],
    b: [other],
    ab: [one, other],
    ba: [other, one],
  };
  const releases = Object.entries(branches).map(([name, edits]): Release => {
    const shape = new Shape(fields, edits);
    const upgrades = edits.flatMap((edit) => upgradeFor(edit)?.name ?? []);
    return { name, shape, upgrades, kind: kindFor(name, shape, isMachine, hasSchema) };
  });
  const [base, a, b] = releases as [Release, Release, Release];
  const { world, run, api, service } = await startKinds(base.kind);
  const result = {
    log: [`${isMachine ? 'machine' : 'handlers'} ${hasSchema ? 'with' : 'without'} a schema`],
    faults: [] as string[],
    /** For each safe deploy, the error with which it was refused, if any. */
    safe: [] as (string | undefined)[],
    counts: { refusals: 0, rollbacks: 0, races: 0, listed: 0, reads: 0 },
  };
  for (const { type, path, isForgotten } of [one, other])
    result.log.push(`${type} ${path.map(({ uid }) => uid).join('.')}${isForgotten ? ' forgotten' : ''}`);
  const models = new Map<string, Model>();
  const started = [base];
  let running: [Release, KindHosts][] = [[base, service]];

  const call = (id: string, type: 'view' | 'fill', seed?: number) =>
    run<any>(
      isMachine ? api.actor(base.kind, id).ask({ type, seed } as never) : base.kind.of(api, id)[type](seed),
    );
  const shapeOf = (name: string) => releases.find((release) => release.name === name)!.shape;
  function forget(lacking: Shape, { unknown }: Model): void {
    const kept = lacking.uids();
    for (const uid of releases.flatMap(({ shape }) => shape.uids()))
      if (!kept.includes(uid)) unknown.add(uid);
  }

  async function fill(id: string): Promise<void> {
    const seed = dice.uid();
    const { name } = await call(id, 'fill', seed);
    const values = [shapeOf(name).draw(new Dice(seededRandom(seed))), ...(models.get(id)?.values ?? [])];
    const model = { values, unknown: new Set<number>() };
    for (const [{ shape }] of running) forget(shape, model);
    models.set(id, model);
  }

  /** Compares each actor with the model, and gives some of them new values. */
  async function use(): Promise<void> {
    for (const [id, { values, unknown }] of models) {
      const read = () => call(id, 'view');
      const seen = await read().catch(() => world.clock.advance(WAIT_MS).then(read).catch(String));
      if (typeof seen === 'string') {
        const { items } = await run(api.resource(base.kind).list({ fieldSelector: 'stuck=true' }));
        if (items.some(({ metadata }: any) => metadata.name === id)) result.counts.listed += 1;
        else result.faults.push(`${id} fails, and is not listed: ${seen}`);
        continue;
      }
      result.counts.reads += 1;
      const differences = shapeOf(seen.name).differences(seen.data, values, unknown);
      result.faults.push(...differences.map((text) => `in ${seen.name}, ${id}: ${text}`));
      if (dice.chance(0.5)) await fill(id);
    }
  }

  async function stopAllBut(kept?: Release): Promise<void> {
    for (const [release, hosts] of running) if (release !== kept) await run(hosts.stop());
    running = running.filter(([release]) => release === kept);
  }

  /** Resolves to the refusal, if there is one. */
  async function start(release: Release, freeze = {}): Promise<string | undefined> {
    try {
      running.push([release, await startFrozen(world, `s${dice.uid()}x`, [release.kind], freeze)]);
    } catch (error: any) {
      if (error.code !== 'INVALID') throw error;
      result.log.push(`${release.name} is refused`);
      result.counts.refusals += 1;
      return error.message;
    }
    result.log.push(`${release.name} starts`);
    started.push(release);
    for (const model of models.values()) forget(release.shape, model);
    return undefined;
  }

  async function deploy(release: Release): Promise<void> {
    if (dice.chance(0.4)) await stopAllBut();
    const isSafe = !started.includes(release) && started.every((former) => isSafeAfter(former, release));
    const refusal = await run(start(release));
    if (isSafe) result.safe.push(refusal);
  }

  async function rollBack(): Promise<void> {
    const earlier = started.findLast((release) => release !== started.at(-1)) ?? base;
    result.log.push('rollback');
    result.counts.rollbacks += 1;
    await run(requestRollback(api, base.kind.kind, { version: earlier.upgrades.length + 1 }));
    await world.clock.advance(3_000);
    await deploy(earlier);
  }

  /** Of two releases that start together, this need not be the one whose start has ended last. */
  async function lastPublished(): Promise<Release> {
    const definition = await run(api.resource('customresourcedefinitions').get(base.kind.crd.metadata.name));
    const { id } = latestFirst(releasesOf(definition))[0]!;
    return started.findLast(({ kind }) => kind.announced().id === id)!;
  }

  async function race(): Promise<void> {
    result.log.push('race');
    result.counts.races += 1;
    if (dice.chance(0.5)) await stopAllBut();
    const freeze = () => ({ beforeMs: dice.pick([0, 0, 400]), afterMs: dice.pick([0, 0, 1_500]) });
    const refusals = await run(Promise.all([a, b].map((release) => start(release, freeze()))));
    const haveOtherUpgrades = a.upgrades.length > 0 && b.upgrades.length > 0;
    if (haveOtherUpgrades && !refusals.some(Boolean)) result.faults.push('both releases have started');
  }

  for (const id of ACTORS) await fill(id);
  const steps = [race, rollBack, ...releases.slice(1).map((release) => () => deploy(release))];
  for (let step = 0; step < STEPS && result.faults.length === 0; step += 1) {
    const before = started.at(-1)!;
    await dice.pick(step === 0 ? [race, () => deploy(a), () => deploy(a)] : steps)();
    if (running.length === 0) {
      // A release that another has followed can be refused for what that one has stored.
      const mustStart = before === (await lastPublished());
      const refusal = await run(start(before));
      if (refusal && mustStart) result.faults.push(`the unchanged release does not start again: ${refusal}`);
      if (refusal) break;
    }
    // After some seconds, the replicas store the newest version that all of them read.
    await world.clock.advance(dice.pick([0, 6_000, 6_000]));
    if (dice.chance(0.8)) await use();
    result.log.push('the others stop');
    await stopAllBut(started.at(-1));
    await world.clock.advance(6_000);
    await use();
  }
  await stopAllBut();
  return result;
}

// One generated deploy: actors at random points of a chart, an edit, and the upgrades that the refusals ask for.
import { shapeText, UpgradeNeeded } from '../../../actors/machines/index.ts';
import { canAllWait, canUpgradeAll } from '../../../actors/machines/lifecycle/upgrade-shape.ts';
import { publishedRelease } from '../../../actors/resources/kinds/published-release.ts';
import { shapeOf } from '../../../actors/runtime/store/record/shape.ts';
import { renameInvokes, renameStates, renameTimers } from '../../../library/actors/index.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { Actor, type Release, releaseFor, underXstate } from './actor.ts';
import { Dice, type Node, nodesIn } from './chart.ts';
import { edited } from './edits.ts';

/** The steps by which each actor is ahead of the preceding one. */
const STEPS = [2, 3];
const MAX_UPGRADES = 30;

/** What the written upgrades have decided, by uid. */
interface Author {
  /** May run again. */
  repeats: Set<number>;
  /** Count as ended, although an actor may have left their state before that. */
  skips: Set<number>;
}

function published(...all: Release[]) {
  return all.reduce<any>(
    (releases, { kind }) => {
      const checked = JSON.parse(JSON.stringify(publishedRelease(kind, releases, 0)));
      return { checked, started: checked.releases };
    },
    { started: [] },
  );
}

/** With `isUnchanged`, the machine stays the same, and the records are those of 0.4.0 or an earlier release. */
export function runDeploy(seed: number, isUnchanged = false) {
  const dice = new Dice(seededRandom(seed));
  const [tree, isChild] = [dice.tree(), dice.chance(0.2)];
  const { root, names, up, down } = edited(dice, tree);
  const first = releaseFor(isUnchanged ? root : tree, isChild, []);
  const leader = new Actor(first);
  const actors = STEPS.map((steps) => {
    for (let count = 0; count < steps; count += 1) leader.advance(dice);
    const actor = leader.copy();
    actor.nowMs += 100;
    if (isUnchanged) actor.record.actor.release.digest = 'former';
    return actor;
  });
  const isRenamed = !isUnchanged && Object.keys(up).length > 0;
  const upgrades = isRenamed ? [renameStates({ up, down, ...(isChild && { actor: 'child' }) })] : [];
  const refusals: string[] = [];
  const author: Author = { repeats: new Set(), skips: new Set() };
  const next = releaseFor(root, isChild, upgrades);
  const releases = published(first, next);
  if (isUnchanged && seed % 2 === 0)
    releases.started.push({ digest: 'former', serial: 0, outline: [{ invokes: releases.checked.invokes }] });
  while (refusals.length < MAX_UPGRADES) {
    const kind = Object.create(next.kind, { upgrades: { value: upgrades } });
    const second = { ...next, kind, version: upgrades.length + 1 };
    const results = actors.map((actor) => deploy(actor, second, releases, author));
    const at = results.findIndex(({ refusal }) => refusal);
    if (at < 0) {
      // What one of the releases lacks is new when it comes back.
      const kept = new Set(second.uids.values());
      for (const uid of first.uids.values()) if (!kept.has(uid)) author.repeats.add(uid);
      const back = deploy(dice.pick(results).upgraded!, first, releases, author);
      const faults = [
        ...results.flatMap((one) => one.faults),
        ...back.faults.map((text) => `rollback: ${text}`),
      ];
      return { names, refusals, faults, rollback: back.refusal };
    }
    refusals.push(results[at]!.refusal!);
    const upgrade = answer(refusals.at(-1)!, actors[at]!, second, author);
    if (!upgrade) break;
    upgrades.push(upgrade);
  }
  return { names, refusals, faults: ['the printed upgrade is not accepted'] };
}

/** Writes the upgrade that the message prints, as an author who knows what the edit meant. */
function answer(message: string, actor: Actor, next: Release, { repeats, skips }: Author) {
  const [, name, id, printed, options = '{}'] =
    /(renameInvokes|renameTimers)\(\{ "(.*?)": "(.*?)" \}(?:, (\{.*?\}))?\)/.exec(message) ?? [];
  if (!id) return undefined;
  // Earlier entries of `upgrades` may have changed the ID of an active invoke.
  const renamed = (next.kind.upgrades ?? []).reduce((record: any, { up }: any) => up(record), actor.record);
  const at = options.includes('state')
    ? -1
    : renamed.actor.release.declared?.indexOf(`${actor.machine?.ref}/invoke/${id}`);
  const uid = actor.release.uids.get(actor.record.actor.release.declared?.[at]?.split('/').at(-1) ?? id)!;
  const heir = [...next.uids].find(([, one]) => one === uid)?.[0] ?? `unused${uid}`;
  if (printed!.startsWith('stopped')) repeats.add(uid);
  else if (!message.includes('unclear')) skips.add(uid);
  const to = printed!.startsWith('stopped') ? printed! : heir;
  const rename = name === 'renameTimers' ? renameTimers : renameInvokes;
  return rename({ [id]: to }, JSON.parse(options.replace(/(\w+): /g, '"$1": ')));
}

/** How often the shape alone has decided. */
export const byShape = { accepted: 0, waiting: 0 };

const statesOf = ({ machine }: Actor) => machine?.nodes.map(({ meta }) => meta.uid as number).sort();
const openOf = ({ running, pending }: Actor) => [...running, ...pending].map(({ uid }) => uid).sort();

/** Upgrades a copy of the actor. */
function deploy(before: Actor, next: Release, releases: any, author: Author) {
  const upgraded = before.copy();
  const open = openOf(before);
  // Work that was stopped with its state has no key to keep.
  for (const uid of before.keys.keys())
    if (!before.ended.has(uid) && !open.includes(uid)) upgraded.keys.delete(uid);
  const shape = shapeOf({ shapeText }, before.record);
  const [isAccepted, mayWait] = [canUpgradeAll, canAllWait].map((test) => test(shape, next.kind, releases));
  byShape.accepted += Number(isAccepted);
  byShape.waiting += Number(mayWait);
  let isEager: () => boolean;
  try {
    isEager = upgraded.deploy(next, releases);
  } catch (error) {
    if (!(error instanceof UpgradeNeeded)) throw error;
    if (isAccepted) throw new Error('the shape of a refused actor is accepted', { cause: error });
    return { refusal: error.message, faults: [] };
  }
  const faults = [...differences(before, upgraded, author), ...repetitions(upgraded, author)];
  const [times, newTimes] = [before, upgraded].map(
    ({ pending, running }) => `${pending.map(({ at }) => at)} ${running.length}`,
  );
  const hasLeft = statesOf(before)?.some(
    (uid) => !statesOf(upgraded)?.includes(uid) && nodesIn(next.root).some((one) => one.uid === uid),
  );
  if ((times !== newTimes || hasLeft) && !isEager()) faults.push('the upgrade waits for a message');
  if (mayWait && isEager()) faults.push('its shape lets an urgent upgrade wait');
  return { upgraded, faults };
}

/** From plain xstate, and from the timers and inputs that the actor had. */
function* differences(before: Actor, actor: Actor, { repeats, skips }: Author): Iterable<string> {
  const [former, current] = [before, actor].map(({ release }) => new Set(release.uids.values()));
  const [formerStates, states, open] = [statesOf(before), statesOf(actor), openOf(actor)];
  if (!states) {
    if (actor.release.isChild && actor.record.actor.value !== 'ended') yield 'it waits for a finished child';
    return;
  }
  // A timer that has the ID or the transitions of a fired one has fired.
  const mayReplace = [...actor.ended].some((uid) => !current!.has(uid));
  const isTimer = (uid: number) =>
    nodesIn(actor.release.root).some(({ timers }) => timers.some((one) => one.uid === uid));
  const oracle = underXstate(
    actor.release,
    states,
    new Set([...actor.ended].filter((uid) => !open.includes(uid))),
  );
  if (String(oracle.states.sort()) !== String(states)) return yield 'it rests where xstate would not';
  for (const uid of oracle.open.filter((one) => !open.includes(one) && !skips.has(one))) {
    if (mayReplace && isTimer(uid) && !former!.has(uid)) actor.ended.add(uid);
    else yield `${uid} is lost`;
  }
  for (const uid of open) if (!oracle.open.includes(uid)) yield `${uid} was not stopped`;
  // A transition starts the timers of the states that it enters, also while the machine settles.
  const entered = nodesIn(actor.release.root)
    .flatMap(({ type, children }) => (type ? [] : children.slice(1)))
    .filter((node) => !nodesIn(node).some(({ uid }) => formerStates?.includes(uid)))
    .flatMap(nodesIn);
  for (const { uid, since, at } of actor.pending) {
    if (entered.some(({ timers }) => timers.some((one) => one.uid === uid))) continue;
    const pending = before.pending.find((one) => one.uid === uid);
    if (pending && !repeats.has(uid) && since !== pending.since && at > actor.nowMs)
      yield `the timer ${uid} has lost its start`;
  }
  for (const { uid, input } of actor.running)
    if (input.uid !== uid) yield `${uid} has the input of ${input.uid}`;
  for (const { uid, key } of actor.running)
    for (const [other, keys] of before.keys)
      if (other !== uid && keys.has(key)) yield `${uid} has the key of ${other}`;
}

/** The states that an actor in these can still enter, and that do not pass it on at once. */
function statesAhead(node: Node, active: readonly number[]): Node[] {
  const { type, children } = node;
  const at = children.findIndex(({ uid }) => active.includes(uid));
  const ahead = children
    .slice(Math.max(at, 0))
    .filter((one) => type || one.always !== 'open' || one === children.at(-1));
  return [...(active.includes(node.uid) ? [] : [node]), ...ahead.flatMap((one) => statesAhead(one, active))];
}

function repetitions(actor: Actor, { repeats }: Author): string[] {
  const found = new Map<number, string>();
  const active = statesOf(actor);
  const ahead = active ? statesAhead(actor.release.root, active) : [];
  for (const { uid } of [...actor.pending, ...ahead.flatMap(({ timers }) => timers)])
    if (actor.ended.has(uid)) found.set(uid, 'will fire again');
  for (const { uid } of ahead.flatMap(({ works }) => works))
    if (actor.keys.has(uid)) found.set(uid, 'will run again');
  for (const [uid, keys] of actor.keys) if (keys.size > 1) found.set(uid, 'runs under another key');
  for (const [at, uid] of actor.notes.entries())
    if (actor.notes.indexOf(uid) < at) found.set(uid, 'acts twice');
  return [...found].flatMap(([uid, text]) => (repeats.has(uid) ? [] : `${uid} ${text}`));
}

// Upgrades the record of a user's actor that another release of its kind has stored. Pure.
//
// Each commit stores a digest of the kind's definition. An actor whose digest differs is upgraded in a commit of its
// own before its next message. A host activates it for that only if it would otherwise miss a timer or be listed wrong.

import { isUnlistedFailure } from '../../../migrations/records/failed-machines.ts';
import { EDITED } from '../../../schemas/custom/failures.ts';
import type { Outline } from '../../../schemas/custom/outline.ts';
import { latestFirst, type Releases } from '../../../schemas/custom/releases.ts';
import { sameJson } from '../../../schemas/json.ts';
import { type ActorRecord, inNewestVersion, inputPagesOf, localDeadlines } from '../../runtime/index.ts';
import type { DurableDefinition } from '../definition/definition.ts';
import { ROOT } from '../record/stored-machine.ts';
import type { Field } from '../upgrades/declared-fields.ts';
import { checkEffects } from '../upgrades/match-effects.ts';
import { renamingsOf } from '../upgrades/renamings.ts';
import { leaves } from '../upgrades/state-graph.ts';
import { type Upgrade, upgradeMachine } from '../upgrades/upgrade-machine.ts';
import { activeMachines, timerKey } from '../xstate/declarations.ts';
import type { Step } from '../xstate/step.ts';
import type { MachineStepper } from '../xstate/stepper.ts';
import { withKernelTimers } from './kernel-timers.ts';
import { isOutdated, releaseOf } from './release.ts';

/** An effect that has the activation resume the entry effects when it loads the upgraded record. */
export const RESUME_EFFECTS = 'troupe.resume';

/**
 * `past` has the retained versions of a record that has no `release`, oldest first. Throws `UpgradeNeeded` or `Misfit`.
 */
export function upgradeStep(
  stored: ActorRecord,
  definition: DurableDefinition,
  nowMs: number,
  releases: Releases = { started: [] },
  past: readonly ActorRecord[] = [],
): Step {
  const record = stored.actor.release ? stored : withRelease(stored, definition, past);
  const { object, actor } = record;
  const isEdited = EDITED in actor.deadlines;
  const outlines = stored.actor.release && !isEdited ? outlinesFor(stored, definition, releases) : [];
  const step = stepFor(record, definition, {
    declared: actor.release?.declared ?? [],
    renamings: renamingsOf(record),
    outlines,
    isEdited,
    deadlines: localDeadlines(actor, nowMs),
    input: definition.layout.inputOf(object),
    fields: definition.fields(),
    dataSchema: definition.dataSchema,
    newNested: newNestedFields(record, definition, releases),
    nowMs,
  });
  if (actor.release?.digest !== definition.release())
    checkEffects(record, outlines[0], step, definition.stepper.charts);
  // The load that follows may resume the entry effects in any case, and they would then run twice.
  const effects = step.effects.map((one) =>
    one.state === undefined || step.settled ? one : { type: RESUME_EFFECTS, params: undefined },
  );
  return { ...step, effects, disarm: [...step.disarm, EDITED] };
}

/** The nested fields that are new to the actor, if it lacks them. It may have deleted the others. */
function newNestedFields(
  { actor }: ActorRecord,
  definition: DurableDefinition,
  { checked }: Releases,
): Field[] {
  const known = actor.release?.deleted ?? checked?.fields?.firstNested;
  if (!known || actor.release?.digest === definition.release()) return [];
  return definition.fields().nested.filter(({ path }) => !known.includes(path));
}

function stepFor(record: ActorRecord, definition: DurableDefinition, upgrade: Upgrade): Step {
  const [stepper, state] = [definition.stepper as MachineStepper, definition.layout.stateOf(record)];
  try {
    return upgradeMachine(stepper, state, upgrade);
  } catch (error) {
    // COMPAT(0.4.0): it publishes no transitions, so the one that cannot be taken may be part of an unchanged program.
    const { isEdited, outlines, renamings } = upgrade;
    if (isEdited || renamings.states || outlines.some(([root]) => root?.states)) throw error;
    return upgradeMachine(stepper, state, { ...upgrade, skipsSettling: true });
  }
}

/** An idle actor skips the releases that change nothing in its states, so their outlines describe it too. */
export function outlinesFor(
  { actor }: ActorRecord,
  { release }: DurableDefinition,
  releases: Releases,
): Outline[] {
  const others = latestFirst(releases).filter(({ digest, outline }) => outline && digest !== release());
  const own = others.filter(({ digest, outline }) => digest === actor.release!.digest && outline![0]?.states);
  return [...own, ...others].map(({ outline }) => outline!);
}

/** True if the upgrade of a stored record cannot wait for the actor's next message. */
export function needsUpgradeNow(
  stored: ActorRecord,
  definition: DurableDefinition,
  nowMs: number,
  releases: Releases,
): boolean {
  if (!isOutdated(stored, definition)) return false;
  // Only its activation has the whole record.
  if (inputPagesOf(stored).length > 0 || isUnlistedFailure(stored)) return true;
  try {
    const record = inNewestVersion(stored, definition, '');
    const { object, actor } = record;
    const status = definition.status!({ ...definition.layout.stateOf(record), object });
    return (
      actor.deferred !== undefined ||
      !sameJson(actor.value, stored.actor.value) ||
      !sameJson(releaseOf(record, definition)!.declared, actor.release?.declared) ||
      !sameJson(withKernelTimers(record, definition, { nowMs }), actor.deadlines) ||
      !sameJson(JSON.parse(JSON.stringify(status ?? {})), stored.object.status ?? {}) ||
      (mayChange(record, definition) && isUrgent(upgradeStep(record, definition, nowMs, releases), record))
    );
  } catch {
    return true;
  }
}

/** False if the upgrade can only add context fields. */
function mayChange({ actor }: ActorRecord, { stepper }: DurableDefinition): boolean {
  const nodes = activeMachines(stepper.charts, actor).flatMap((machine) => machine.nodes);
  return (
    actor.release?.declared !== undefined || nodes.some(({ always, type }) => always || type === 'final')
  );
}

function isUrgent({ microsteps = [], effects, arm, disarm, machine }: Step, { actor }: ActorRecord): boolean {
  const children = (stored: Step['machine']) =>
    Object.values(stored?.actors ?? {}).map(({ id, value }) => [id, value]);
  return (
    microsteps.length + effects.length + arm.size > 0 ||
    disarm.some((id) => id in actor.deadlines) ||
    !sameJson(children(machine), children(actor.machine))
  );
}

// COMPAT(0.2.0): records that do not say which timers have fired and which context fields were cleared.
/** Infers both from the earlier versions. Without those, a timer that may have fired does not fire again. */
function withRelease(
  record: ActorRecord,
  definition: DurableDefinition,
  all: readonly ActorRecord[],
): ActorRecord {
  const { object, actor } = record;
  const past = all.filter((one) => one.object.metadata.uid === object.metadata.uid).map((one) => one.actor);
  const fields = new Set(past.flatMap(({ context }) => Object.keys(context)));
  const unset = [...fields].filter((field) => !Object.hasOwn(actor.context, field));
  const isComplete = past.some(({ createdBy, applied }) => createdBy === applied);
  const [root] = activeMachines(definition.stepper.charts, actor);
  const timers = (root?.nodes ?? []).flatMap((node) => {
    const changed = Object.keys(actor.deadlines).filter(
      (id) => id.endsWith(`.${node.id}`) && !node.after.some(({ eventType }) => eventType === id),
    );
    const delayIn = (type: string) => Number(type.split('.')[2]);
    const hasNewExit = node.after.some(
      ({ eventType }) => !(eventType in actor.deadlines) && leaves(node, eventType),
    );
    const mayBePending = (type: string) => changed.some((id) => !(hasNewExit && delayIn(type) < delayIn(id)));
    const mayHaveFired = (type: string) =>
      past.some(({ deadlines }) => type in deadlines) || (!isComplete && !mayBePending(type));
    return node.after
      .map(({ eventType }) => eventType)
      .filter((type) => !leaves(node, type) && mayHaveFired(type));
  });
  // A quarantine has dropped all timers.
  const declared = actor.quarantine ? [] : timers.map((type) => timerKey(ROOT, type));
  return {
    object,
    actor: { ...actor, machine: { ...actor.machine, unset }, release: { digest: '', declared } },
  };
}

// Upgrades the record of a user's actor that another release of its kind has stored. Pure.
//
// Each commit stores a digest of the kind's definition. An actor whose digest differs is upgraded in a commit of its
// own before its next message. A host activates it for that only if it would otherwise miss a timer or be listed wrong.

import type { AnyStateNode } from 'xstate';
import { sameJson } from '../../../schemas/json.ts';
import { type ActorRecord, inNewestVersion, localDeadlines } from '../../runtime/index.ts';
import type { DurableDefinition } from '../definition/definition.ts';
import { ROOT } from '../record/stored-machine.ts';
import { upgradeMachine } from '../upgrades/upgrade-machine.ts';
import { activeMachines, timerKey } from '../xstate/declarations.ts';
import type { Step } from '../xstate/step.ts';
import type { MachineStepper } from '../xstate/stepper.ts';
import { withKernelTimers } from './kernel-timers.ts';
import { EDITED, isOutdated, releaseOf } from './release.ts';

/** `past` has the retained versions of a record that has no `release`, oldest first. Throws `UpgradeNeeded`. */
export function upgradeStep(
  stored: ActorRecord,
  definition: DurableDefinition,
  nowMs: number,
  past: readonly ActorRecord[] = [],
): Step {
  const record = stored.actor.release ? stored : withRelease(stored, definition, past);
  const { object, actor } = record;
  const step = upgradeMachine(definition.stepper as MachineStepper, definition.layout.stateOf(record), {
    declared: actor.release?.declared ?? [],
    isEdited: EDITED in actor.deadlines,
    deadlines: localDeadlines(actor, nowMs),
    input: definition.layout.inputOf(object),
    nowMs,
  });
  return { ...step, disarm: [...step.disarm, EDITED] };
}

/** True if the upgrade of a stored record cannot wait for the actor's next message. */
export function needsUpgradeNow(stored: ActorRecord, definition: DurableDefinition, nowMs: number): boolean {
  if (!isOutdated(stored, definition)) return false;
  try {
    const record = inNewestVersion(stored, definition, '');
    const { object, actor } = record;
    const status = definition.status!({ ...definition.layout.stateOf(record), object });
    return (
      actor.deferred !== undefined ||
      !sameJson(actor.value, stored.actor.value) ||
      !sameJson(releaseOf(record, definition)!.declared, actor.release?.declared) ||
      !sameJson(withKernelTimers(record, definition, { nowMs }), actor.deadlines) ||
      !sameJson(JSON.parse(JSON.stringify(status ?? {})), stored.object.status ?? {})
    );
  } catch {
    return true;
  }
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
    const hasChanged = Object.keys(actor.deadlines).some(
      (id) => id.endsWith(`.${node.id}`) && !node.after.some(({ eventType }) => eventType === id),
    );
    const mayHaveFired = (type: string) =>
      past.some(({ deadlines }) => type in deadlines) || (!isComplete && !hasChanged);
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

/** True if the timer always exits its state, so that it cannot have fired for an actor that is still there. */
function leaves(node: AnyStateNode, type: string): boolean {
  const transitions = node.after.filter(({ eventType }) => eventType === type);
  const isInside = (at?: AnyStateNode): boolean => at !== undefined && (at === node || isInside(at.parent));
  return (
    transitions.some(({ guard }) => !guard) &&
    transitions.every(({ target, reenter }) => target?.some((one) => reenter || !isInside(one)))
  );
}

// Tries an upgrade on a shape, in place of all the records that have it. A result of false proves nothing: the records
// must then be read. Pure.

import type { Releases } from '../../../schemas/custom/releases.ts';
import {
  type ActorRecord,
  type MachineShape,
  newestVersion,
  type Ref,
  type Shape,
  type StoredChild,
  type StoredTimer,
} from '../../runtime/index.ts';
import type { DurableDefinition } from '../definition/definition.ts';
import { ROOT } from '../record/stored-machine.ts';
import { holdsForAnyData } from '../upgrades/data-use.ts';
import { needsUpgradeNow, upgradeStep } from './upgrade-record.ts';

/** True if this release can continue every actor of the shape whose data fits. */
export function canUpgradeAll(shape: Shape, definition: DurableDefinition, releases: Releases): boolean {
  if (shape.release === definition.release()) return true;
  const { input, self } = definition.dataUse.contextArguments();
  if (self || (input && shape.hasSpec) || !isComplete(shape, definition)) return false;
  const withoutSchema = { ...definition, dataSchema: undefined };
  return holdsForAnyData(() => upgradeStep(recordOf(shape), withoutSchema, 0, releases).changed);
}

/**
 * True if the upgrade of every actor of the shape can wait for its next message. `checkedBy` is a release that has
 * found this to be so.
 */
export function canAllWait(
  shape: Shape,
  definition: DurableDefinition,
  releases: Releases,
  checkedBy?: string,
): boolean {
  if (shape.release === definition.release()) return true;
  const { digest, releases: alike = [] } = releases.checked?.derived ?? {};
  // A release derives the status from its own record version, also when it stores an earlier one.
  const hasOwnVersion = (one: string) =>
    releases.started.every(({ digest, version }) => digest !== one || version === newestVersion(definition));
  const derivesAlike =
    digest === definition.dataUse.derivedDigest() &&
    alike.some((one) => (one === shape.release || one === checkedBy) && hasOwnVersion(one));
  if (!derivesAlike || shape.hasDeferred || !isComplete(shape, definition)) return false;
  const machineOnly = { ...definition, status: () => undefined, lifecycle: undefined };
  return holdsForAnyData(() => !needsUpgradeNow(recordOf(shape), machineOnly, 0, releases));
}

/** The functions of `upgrades` get the whole record. */
function isComplete({ root, version = 1 }: Shape, definition: DurableDefinition): boolean {
  return root !== undefined && version === newestVersion(definition);
}

/** A record with this shape, in which every value is 0. */
function recordOf({ release, version, root }: Shape): ActorRecord {
  const actors: Record<Ref, StoredChild> = {};
  const timers: Record<string, StoredTimer> = {};
  const deadlines: Record<string, number> = {};
  const declared: string[] = [];
  let sequence = 0;
  const add = (ref: Ref, shape: MachineShape) => {
    declared.push(...shape.declared.map((key) => `${ref}/${key}`));
    for (const type of shape.pending) {
      const deadline = ref === ROOT ? type : `xstate.timer.${++sequence}`;
      deadlines[deadline] = 1;
      if (ref !== ROOT) timers[deadline] = { event: { type }, from: ref, to: ref, id: type };
    }
    const children = shape.children.map((child): [string, Ref] => {
      const own = ++sequence;
      const { id = `x:${own}`, src = '', code, isInvocation } = child;
      actors[own] = { id, src, code, isInvocation, parent: ref, ...add(own, child) };
      return [id, own];
    });
    const context = Object.fromEntries(shape.fields.map((field) => [field, 0]));
    return { value: shape.value, status: shape.status, context, children: Object.fromEntries(children) };
  };
  const { value, context, ...own } = add(ROOT, root!);
  return {
    object: { apiVersion: '', kind: '', metadata: { name: 'shape' } },
    actor: {
      value,
      context,
      deadlines,
      version,
      // An output that an actor at its end lacks is computed if possible, and never fails the upgrade.
      machine: { ...own, actors, timers, sequence, output: null },
      release: { digest: release!, declared: declared.length > 0 ? declared : undefined },
      settled: true,
      createdBy: '',
      applied: '',
    },
  };
}

// What a PersistentVolumeClaim hears, beside the kernel's own events. Wire codec and machine event in one.
import * as t from 'io-ts';
import { meta } from '../../../schemas/meta.ts';
import { ContentSource } from '../../../schemas/protocols/volume.ts';

const quantities = t.record(t.string, t.string);

/** Why a claim has no volume yet, as its Event says it. */
export const Waits = t.type(
  {
    type: t.union([t.literal('Normal'), t.literal('Warning')]),
    reason: t.string,
    message: t.string,
  },
  'Waits',
);
export type Waits = t.TypeOf<typeof Waits>;

/** A volume that is to be made, with all that its StorageClass says of it. */
export const Order = t.intersection(
  [
    t.type({
      node: meta(t.string, 'The node asked to provision the volume.'),
      storageClass: t.string,
      provisioner: t.string,
      parameters: t.record(t.string, t.string),
      reclaimPolicy: t.string,
    }),
    t.partial({
      mountOptions: t.array(t.string),
      from: meta(ContentSource, 'The source of the initial data.'),
      isChosen: meta(t.boolean, 'A pod that uses the claim is on that node.'),
      place: meta(
        t.string,
        'Only nodes in this topology can see the provisioned volume; absent: all that run the provisioner.',
      ),
    }),
  ],
  'Order',
);
export type Order = t.TypeOf<typeof Order>;

/** This volume seems to be what it asks for: ask it. */
export const ClaimMatch = t.type({ type: t.literal('claim.match'), volume: t.string }, 'ClaimMatch');

/** There is none: have one made. */
export const ClaimProvision = t.type({ type: t.literal('claim.provision'), order: Order }, 'ClaimProvision');

/** Nothing can be done for it now. */
export const ClaimWaits = t.type({ type: t.literal('claim.waits'), waits: Waits }, 'ClaimWaits');

/** It names no class, and there is a default one now. */
export const ClaimClassed = t.type({ type: t.literal('claim.classed'), name: t.string }, 'ClaimClassed');

/** The volume is its own. */
export const ClaimBound = t.type(
  {
    type: t.literal('claim.bound'),
    volume: t.string,
    capacity: quantities,
    accessModes: t.array(t.string),
  },
  'ClaimBound',
);

/** Somebody else has the volume. */
export const ClaimRefused = t.type(
  { type: t.literal('claim.refused'), volume: t.string, reason: t.string },
  'ClaimRefused',
);

/** A volume was made for it. */
export const ClaimProvisioned = t.type(
  { type: t.literal('claim.provisioned'), volume: t.string },
  'ClaimProvisioned',
);

/** None was made, and nothing is left of the attempt. */
export const ClaimUnprovisioned = t.type(
  {
    type: t.literal('claim.unprovisioned'),
    message: t.string,
    node: meta(t.string, 'The recipient of the request.'),
  },
  'ClaimUnprovisioned',
);

/** Who was asked makes no such volumes any more, and may have made this one: another one of the driver goes on. */
export const ClaimPassedOn = t.type(
  { type: t.literal('claim.passedOn'), from: t.string, node: t.string },
  'ClaimPassedOn',
);

/** The Node of who was asked is not there, and its volumes can be had nowhere else. */
export const ClaimUnmade = t.type({ type: t.literal('claim.unmade'), node: t.string }, 'ClaimUnmade');

/** Its volume holds this much. */
export const ClaimExpanded = t.type(
  { type: t.literal('claim.expanded'), storage: t.string },
  'ClaimExpanded',
);

/** It is larger, and its files are to get the room when no pod has the volume any more. */
export const ClaimExpandsLater = t.type({ type: t.literal('claim.expandsLater') }, 'ClaimExpandsLater');

/** It could not be made larger. */
export const ClaimUnexpanded = t.type(
  { type: t.literal('claim.unexpanded'), message: t.string },
  'ClaimUnexpanded',
);

/** Its volume is no more. */
export const ClaimLost = t.type({ type: t.literal('claim.lost'), message: t.string }, 'ClaimLost');

/** Nobody seems to use it: look whether it may go. */
export const ClaimLook = t.type({ type: t.literal('claim.look') }, 'ClaimLook');

/** Nobody uses it. */
export const ClaimUnused = t.type({ type: t.literal('claim.unused') }, 'ClaimUnused');

export const ClaimEvent = t.union([
  ClaimMatch,
  ClaimProvision,
  ClaimWaits,
  ClaimClassed,
  ClaimBound,
  ClaimRefused,
  ClaimProvisioned,
  ClaimUnprovisioned,
  ClaimPassedOn,
  ClaimUnmade,
  ClaimExpanded,
  ClaimExpandsLater,
  ClaimUnexpanded,
  ClaimLost,
  ClaimLook,
  ClaimUnused,
]);

/** Every event also carries `at`, epoch milliseconds, given by the kernel. */
export type ClaimEvent = { readonly at: number } & (
  | t.TypeOf<typeof ClaimEvent>
  | { readonly type: 'object.created' | 'object.changed' | 'object.deleted' | 'effect.failed' }
);

// What a replica knows of the other releases of its kind, from the kind's CustomResourceDefinition and from heartbeats.
//
// While releases are mixed, "I cannot handle this" from one of them is not final. If another release may handle it,
// the actor's shard moves to a replica of that release, and the sender gets `UNAVAILABLE` and retries. A shard moves
// for one message only to a newer release, or from one that does not know the event at all, so the moves end.

import { type ActorId, fromToken, keyOf, shardOf } from '../../../messaging/identity.ts';
import { definitionKind } from '../../../schemas/custom/definition.ts';
import { type Releases, releasesOf, type StartedRelease } from '../../../schemas/custom/releases.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Runtime, View } from '../../runtime/index.ts';
import type { DurableDefinition, DurableOwner } from '../definition/definition.ts';
import { handlerOf } from '../xstate/handlers.ts';

/** How long messages wait for a release that has no replica, which may be starting or restarting. */
const WAIT_MS = 120_000;

export type ReleasesHost = Pick<Runtime, 'world' | 'view' | 'limits' | 'releases'>;

export function releasesIn(view: View, { kind }: Pick<DurableDefinition, 'kind'>): Releases {
  const key = keyOf({ plural: definitionKind.plural, namespace: '', name: fromToken(kind.plural) });
  return releasesOf(view.get(key)?.record.object);
}

export interface Unhandled {
  readonly actor: ActorId;
  /** The type of the event. */
  readonly type: string;
  /** The schema refused the event. Schemas cannot be compared, so any newer release may accept it. */
  readonly isInvalid?: boolean;
  /** Its sender retries without limit. A client gets the refusal instead, unless the other release is running. */
  readonly canWait: boolean;
}

/** Throws `UNAVAILABLE` if another release may handle the event that this one does not. */
export function passOnEvent(host: ReleasesHost, definition: DurableDefinition, unhandled: Unhandled): void {
  const { actor, type, isInvalid, canWait } = unhandled;
  const { started } = releasesIn(host.view, definition);
  const { running } = host.releases;
  if (started.length < 2 && running.length === 0) return;
  const { id, handlers } = definition.announced();
  const own = handlerOf(handlers, type);
  // A release that the view does not show yet is the newest.
  const position = started.findIndex((one) => one.id === id);
  const candidates = started.filter((one, at) => {
    const theirs = one.id === id ? '' : handlerOf(one.handlers, type);
    return theirs !== '' && (own === '' || (position >= 0 && at > position && (isInvalid || theirs !== own)));
  });
  const unlisted = position < 0 ? [] : running.filter((one) => !started.some((known) => known.id === one));
  // A call that waits holds up all later ones, so it does not wait for a release that this one has replaced.
  const isRemoved =
    definition.handlers && candidates.every(({ serial }) => serial < (started[position]?.serial ?? Infinity));
  passOn(host, actor, `"${type}"`, candidates, { unlisted, canWait: canWait && !isRemoved });
}

/** Throws `UNAVAILABLE` if the release that stored the actor, which this one cannot continue, may still do so. */
export function passOnActor({ host, definition, actor }: DurableOwner, digest: string | undefined): void {
  if (digest === definition.release()) return;
  const { started } = releasesIn(host.view, definition);
  const candidates = started.filter((one) => one.digest === digest);
  const unlisted = host.releases.running.filter((one) => !started.some((known) => known.id === one));
  passOn(host, actor.id, 'its state', candidates, { unlisted, canWait: true });
}

function passOn(
  { releases, limits, world }: ReleasesHost,
  actor: ActorId,
  what: string,
  candidates: readonly StartedRelease[],
  { unlisted, canWait }: { readonly unlisted: readonly string[]; readonly canWait: boolean },
): void {
  const { running } = releases;
  const target = unlisted[0] ?? candidates.findLast(({ id }) => running.includes(id))?.id;
  const isRecent = ({ id, activeAt }: StartedRelease) =>
    Math.min(releases.silentMs(id), world.clock.now() - activeAt) < WAIT_MS;
  if (target !== undefined) releases.move(shardOf(actor, limits.shards), target);
  else if ((!canWait && releases.isComplete) || !candidates.some(isRecent)) return;
  throw new TroupeError(
    'UNAVAILABLE',
    `"${keyOf(actor)}" waits for a replica of the release that knows ${what}`,
  );
}

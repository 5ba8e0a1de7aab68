// The scope of a user's effects, and the event that reports related objects to a user's machine.

import type { AnyEventObject } from 'xstate';
import type { ReplyTo, TypedKind } from '../../../client/handle.ts';
import type { ActorAddress } from '../../../messaging/actor-address.ts';
import { hashOf, idOfKey } from '../../../messaging/identity.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import type { KubeObject, UntypedObject } from '../../../schemas/object.ts';
import { controlledBy, controllerOf } from '../../../schemas/owner.ts';
import { type EffectScope, noteOfCall, targetOf } from '../../machines/index.ts';
import { objectRevisionOf, type ViewEntry } from '../../runtime/index.ts';
import type { Observe } from '../definition/observation.ts';
import { presentRecord } from '../definition/stored-objects.ts';
import type { ReferenceWatch, SelectorWatch } from '../definition/watch.ts';
import { createObject, deleteObject, type Write, writeObjects } from '../reconcile/writes.ts';

/** The second argument of an effect. An effect can run more than once, so `uid` is a good idempotency key. */
export interface UserScope<Own> extends Pick<EffectScope, 'signal' | 'uid' | 'fence' | 'recordEvent'> {
  /** The actor's ID. */
  readonly id: string;
  /** The object as committed by the step that requested the effect. */
  readonly object: Own;
  /**
   * Creates or updates children by server-side apply, in the owner's namespace and with the owner as controller.
   * Errors: `FORBIDDEN` for a kind that is not in `owns`, `CONFLICT` for an existing object that it does not own.
   */
  // Untyped: a program's own implementation, such as a mock, reads the children's fields without a cast.
  apply(...children: readonly UntypedObject[]): Promise<void>;
  /** Deletes children. One that does not exist is skipped. Errors: as for `apply`. */
  // Untyped: as for `apply`.
  delete(...children: readonly UntypedObject[]): Promise<void>;
  /**
   * Sends an event to another actor through the outbox, and resolves to its object after the commit. It is applied
   * once, also if this effect runs again. Errors: `NOT_FOUND`; `CONFLICT` if it is refused or not handled.
   */
  send<Other, Event>(kind: TypedKind<Other, Event>, id: ActorAddress, event: NoInfer<Event>): Promise<Other>;
  /** Like `send`, but resolves to the kind's declared reply. */
  ask<Event, Replies, Type extends string>(
    kind: TypedKind<unknown, Event, Replies>,
    id: ActorAddress,
    event: NoInfer<Event> & { readonly type: Type },
  ): Promise<ReplyTo<Replies, Type, undefined>>;
}

export function userScope(scope: EffectScope, owns: readonly Kind[]): UserScope<KubeObject> {
  const { object, view, signal, uid, fence, recordEvent } = scope;
  const writeFor = (child: KubeObject): Write => {
    const write = childApplyWrite(child, object, owns);
    const existing = view.get(write.key)?.record.object;
    if (!existing || controllerOf(existing)?.uid === uid) return write;
    throw new TroupeError(
      'CONFLICT',
      `${child.kind} "${child.metadata.name}" exists and is not owned by this ${object.kind}`,
    );
  };
  const call = (
    kind: { readonly kind: Kind },
    id: ActorAddress,
    event: AnyEventObject,
    wants: 'object' | 'reply',
  ) => {
    const note = noteOfCall(kind, event?.type);
    const ask = async () =>
      scope.callActor!(targetOf(kind, id), event, wants, undefined, note) as Promise<never>;
    return scope.account ? scope.account.watch(ask(), note) : ask();
  };
  return {
    id: idOf(object),
    object,
    signal,
    uid,
    fence,
    recordEvent,
    async apply(...children) {
      for (const { key, type, body, options } of (children as KubeObject[]).map(writeFor)) {
        const { metadata } = (await scope.ask(idOfKey(key), { type, body }, { options })) as KubeObject;
        await view.reach(Number(metadata.resourceVersion));
      }
    },
    async delete(...children) {
      const entries = children.flatMap((child) => view.get(writeFor(child as KubeObject).key) ?? []);
      await writeObjects({ writes: entries.map(deleteObject) }, scope);
    },
    send: (kind, id, event) => call(kind, id, event as AnyEventObject, 'object'),
    ask: (kind, id, event) => call(kind, id, event, 'reply'),
  };
}

function childApplyWrite(child: KubeObject, owner: KubeObject, owns: readonly Kind[]): Write {
  const kind = owns.find((one) => one.kind === child.kind && one.apiVersion === child.apiVersion);
  if (!kind)
    throw new TroupeError(
      'FORBIDDEN',
      `add ${child.kind} (${child.apiVersion}) to \`owns\` of ${owner.kind}`,
    );
  const namespace = kind.namespaced ? (child.metadata.namespace ?? owner.metadata.namespace) : undefined;
  if (owner.metadata.namespace && namespace !== owner.metadata.namespace) {
    throw new TroupeError('FORBIDDEN', `a ${owner.kind} can own objects only in its own namespace`);
  }
  const metadata = { ...child.metadata, namespace, ownerReferences: [controlledBy(owner)] };
  const options = {
    serverSide: true,
    force: true,
    fieldManager: owner.kind.toLowerCase(),
    fieldValidation: 'Strict',
  };
  return { ...createObject(kind, { ...child, metadata }), type: 'object.apply', options };
}

/** Sends `related.changed` when a related object, the spec or the state differs from the last time. */
export function observeRelated(
  owns: readonly Kind[],
  watches: readonly (SelectorWatch | ReferenceWatch)[],
): Observe {
  return (scope) => {
    const sorted = (entries: ViewEntry[]) =>
      [...new Set(entries)].sort((left, right) => (left.key < right.key ? -1 : 1));
    const children = sorted(owns.flatMap((kind) => scope.owned(kind)));
    const watched = sorted(watches.flatMap((watch) => scope.watched(watch)));
    const revisions = [...children, ...watched].map(objectRevisionOf);
    const newest = revisions.reduce((highest, revision) => Math.max(highest, revision), 0);
    const { generation } = scope.context.object.metadata;
    const digest = `${newest}/${hashOf(JSON.stringify([scope.value, generation, revisions]))}`;
    // Clone the objects, because the view is shared with other actors.
    const objects = (entries: ViewEntry[]) =>
      entries.map(({ record, revision }) => structuredClone(presentRecord(record, revision)));
    return { type: 'related.changed', digest, children: objects(children), watched: objects(watched) };
  };
}

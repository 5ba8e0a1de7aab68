// Garbage collection, as a rule for the actors of every kind. An object whose owners are all gone deletes itself.
// With `Orphan` or `Foreground` propagation a finalizer holds the owner: each dependent drops its reference or deletes
// itself, and then the owner removes the finalizer.
//
// A lagging view skips overwritten revisions, so it can show a dependent long before an owner that changes often.
// An owner therefore counts as gone only after the store has confirmed it. The view can also omit an idle owner of a
// user's kind, which is then read from the store once.
import type { AnyEventObject } from 'xstate';
import { idOfKey, isCustomPlural, keyOf } from '../../messaging/identity.ts';
import type { Kind } from '../../schemas/kind.ts';
import type { ObjectMeta, OwnerReference } from '../../schemas/object.ts';
import { JOB_TRACKING, withoutTracking } from '../../schemas/workload/well-known-keys.ts';
import {
  type Notify,
  PROPAGATION,
  patchMetadata,
  readModel,
  type SharedRule,
  type SourceHost,
} from '../resources/index.ts';
import { decodeRecord, pluralOf, recordIn, type ViewEntry } from '../runtime/index.ts';

type Policy = keyof typeof PROPAGATION;

/** Interval between lookups of an owner that is missing from the view. */
const LOOKUP_MS = 1_000;

interface Owner {
  readonly key: string;
  /** Undefined when the owner is missing from the view. */
  uid: string | undefined;
  /** Set while the view may have omitted the owner, and neither a change nor the store has shown its uid. */
  unknown: { isReading: boolean } | undefined;
  /** Keys of the objects that refer to this owner, or to an earlier object with the same name. */
  readonly dependents: Set<string>;
  /** By uid: true when the store confirmed that the owner is gone, false during a lookup. */
  readonly lookups: Map<string, boolean>;
}

interface Edge {
  readonly reference: OwnerReference;
  /** Undefined when the owner's kind is unknown. Such an owner never counts as gone. */
  readonly owner: Owner | undefined;
}

class GarbageCollector {
  private readonly host: SourceHost;
  private readonly notify: Notify;
  private readonly stopping = new AbortController();
  /** By group and kind. A removed kind stays, so that the dependents of its objects are still collected. */
  private readonly kinds = new Map<string, Kind>();
  private readonly owners = new Map<string, Owner>();
  private readonly edges = new Map<string, readonly Edge[]>();
  /** Terminating objects that wait for their dependents. */
  private readonly waiting = new Map<string, Policy>();
  /** Terminating pods that have a Job's finalizer, but no controller that would remove it. */
  private readonly abandoned = new Set<string>();
  private readonly unsubscribe: readonly (() => void)[];

  constructor(host: SourceHost, notify: Notify) {
    this.host = host;
    this.notify = notify;
    this.syncKinds();
    for (const entry of host.view.everything()) this.read(entry);
    this.unsubscribe = [
      host.view.onWork(({ key, now }) => this.update(key, now?.record.object.metadata)),
      host.registry.onChange(() => this.syncKinds()),
      host.view.onGap((isReload) => isReload && this.forgetOmittedOwners()),
    ];
  }

  stop(): void {
    this.stopping.abort();
    for (const unsubscribe of this.unsubscribe) unsubscribe();
  }

  verbFor(entry: ViewEntry): AnyEventObject | undefined {
    if (this.abandoned.has(entry.key) && isTracked(entry)) return patch(entry, {});
    return this.eventForDependent(entry) ?? this.eventForOwner(entry);
  }

  private eventForDependent(entry: ViewEntry): AnyEventObject | undefined {
    const edges = this.edges.get(entry.key);
    if (!edges?.every(({ owner }) => this.isKnown(owner))) return undefined;
    for (const edge of edges) {
      const policy = edge.owner && !isMissing(edge) && this.waiting.get(edge.owner.key);
      if (!policy || (policy === 'Foreground' && !needsDeletion(entry))) continue;
      const others = edges.filter(({ reference }) => reference.uid !== edge.reference.uid);
      if (policy === 'Foreground' && others.every(isMissing)) return deletion(entry, policy);
      return patch(entry, { ownerReferences: others.map(({ reference }) => reference) });
    }
    const isGarbage =
      edges.every(isMissing) && needsDeletion(entry) && edges.every((edge) => this.isConfirmedMissing(edge));
    return isGarbage ? deletion(entry) : undefined;
  }

  private eventForOwner(entry: ViewEntry): AnyEventObject | undefined {
    const policy = this.waiting.get(entry.key);
    if (!policy) return undefined;
    const { uid, finalizers = [] } = entry.record.object.metadata;
    const ancestors = this.waitingAncestors(entry.key);
    for (const key of this.owners.get(entry.key)?.dependents ?? []) {
      // In a cycle of owners, each object would wait for the next one forever.
      const blocks = ({ reference }: Edge) =>
        reference.uid === uid &&
        (policy === 'Orphan' || (reference.blockOwnerDeletion && !ancestors.has(key)));
      if (this.edges.get(key)!.some(blocks)) return undefined;
    }
    const rest = finalizers.filter((name) => name !== PROPAGATION[policy]);
    return patchMetadata(entry, { finalizers: rest });
  }

  /** The terminating objects that wait for this one, directly or through others. */
  private waitingAncestors(key: string): ReadonlySet<string> {
    const ancestors = new Set<string>();
    const addOwnersOf = (dependent: string) => {
      for (const edge of this.edges.get(dependent) ?? []) {
        if (edge.owner && !isMissing(edge) && this.waiting.has(edge.owner.key)) ancestors.add(edge.owner.key);
      }
    };
    addOwnersOf(key);
    for (const ancestor of ancestors) addOwnersOf(ancestor);
    return ancestors;
  }

  /** Starts a lookup in the store unless the answer is known. */
  private isConfirmedMissing({ owner, reference: { uid } }: Edge): boolean {
    if (!owner!.lookups.has(uid)) void this.lookUp(owner!, uid);
    return owner!.lookups.get(uid) === true;
  }

  private async lookUp({ key, lookups, dependents }: Owner, uid: string): Promise<void> {
    const { bucket, world } = this.host;
    lookups.set(uid, false);
    try {
      const entry = await bucket.get(key);
      lookups.set(
        uid,
        entry?.operation !== 'put' || decodeRecord(entry.value, key).object.metadata.uid !== uid,
      );
    } catch (error) {
      world.trace.log('info', 'an owner could not be read', { owner: key, message: String(error) });
    }
    if (!lookups.get(uid)) {
      await world.clock.sleep(LOOKUP_MS, this.stopping.signal);
      lookups.delete(uid);
    }
    for (const dependent of dependents) this.notify(dependent);
  }

  /** Starts to read an owner that is not known. */
  private isKnown(owner: Owner | undefined): boolean {
    if (owner?.unknown?.isReading === false) void this.readOwner(owner, owner.unknown);
    return owner?.unknown === undefined;
  }

  private async readOwner(owner: Owner, unknown: { isReading: boolean }): Promise<void> {
    const { bucket, world } = this.host;
    unknown.isReading = true;
    try {
      const entry = await bucket.get(owner.key, { confirmed: true });
      if (owner.unknown !== unknown) return;
      owner.uid = entry && recordIn(entry)?.object.metadata.uid;
      owner.unknown = undefined;
    } catch (error) {
      world.trace.log('info', 'an owner could not be read', { owner: owner.key, message: String(error) });
      await world.clock.sleep(LOOKUP_MS, this.stopping.signal);
      unknown.isReading = false;
    }
    for (const dependent of owner.dependents) this.notify(dependent);
  }

  /** A view that reloads does not report the deletion of a record that it had omitted. */
  private forgetOmittedOwners(): void {
    for (const owner of this.owners.values()) {
      if (!isCustomPlural(pluralOf(owner.key))) continue;
      owner.unknown = { isReading: false };
      for (const dependent of owner.dependents) this.notify(dependent);
    }
  }

  private syncKinds(): void {
    for (const { kind } of this.host.registry.all) this.kinds.set(groupKindOf(kind), kind);
    for (const [key, edges] of [...this.edges]) {
      const entry = edges.some(({ owner }) => !owner) && this.host.view.get(key);
      if (!entry) continue;
      this.read(entry);
      this.notify(key);
    }
  }

  private read(entry: ViewEntry): void {
    this.update(entry.key, entry.record.object.metadata);
    entry.compact();
  }

  private update(key: string, metadata: ObjectMeta | undefined): void {
    this.link(key, metadata?.ownerReferences ?? []);
    if (metadata && isAbandoned(metadata)) {
      this.abandoned.add(key);
      this.notify(key);
    } else this.abandoned.delete(key);
    const [before, policy] = [this.waiting.get(key), metadata && policyOf(metadata)];
    if (policy) this.waiting.set(key, policy);
    else this.waiting.delete(key);
    const owner = this.owners.get(key);
    if (!owner || (!owner.unknown && owner.uid === metadata?.uid && before === policy)) return;
    owner.unknown = undefined;
    owner.uid = metadata?.uid;
    owner.lookups.clear();
    for (const dependent of owner.dependents) this.notify(dependent);
  }

  private link(key: string, references: readonly OwnerReference[]): void {
    const before = this.edges.get(key);
    if (!before && references.length === 0) return;
    for (const { owner } of before ?? []) owner?.dependents.delete(key);
    const edges = references.map((reference) => ({ reference, owner: this.ownerOf(key, reference) }));
    for (const { owner } of edges) owner?.dependents.add(key);
    if (edges.length > 0) this.edges.set(key, edges);
    else this.edges.delete(key);
    for (const { owner } of before ?? []) {
      if (owner?.dependents.size === 0) this.owners.delete(owner.key);
      if (owner && this.waiting.has(owner.key)) this.notify(owner.key);
    }
  }

  /** An owner is in its dependent's namespace, or is cluster-scoped. */
  private ownerOf(dependent: string, reference: OwnerReference): Owner | undefined {
    const kind = this.kinds.get(groupKindOf(reference));
    const { namespace } = idOfKey(dependent);
    if (!kind || (kind.namespaced && namespace === '')) return undefined;
    const key = keyOf({
      plural: kind.plural,
      namespace: kind.namespaced ? namespace : '',
      name: reference.name,
    });
    if (!this.owners.has(key)) {
      const { view } = this.host;
      const uid = view.get(key)?.record.object.metadata.uid;
      const unknown = uid || view.idle.isWhole(kind.plural) ? undefined : { isReading: false };
      this.owners.set(key, { key, uid, unknown, dependents: new Set(), lookups: new Map() });
    }
    return this.owners.get(key);
  }
}

/** Creates the garbage collection rule. Each host needs its own, since hosts can share a view. */
export function garbageCollection(): SharedRule {
  const collector = readModel((host, notify) => new GarbageCollector(host, notify));
  return { source: collector.source, verbFor: (entry, view) => collector.of(view).verbFor(entry) };
}

export function groupKindOf({ apiVersion, kind }: Pick<Kind, 'apiVersion' | 'kind'>): string {
  return `${apiVersion.slice(0, apiVersion.indexOf('/') + 1)}${kind}`;
}

function isMissing({ owner, reference }: Edge): boolean {
  return owner !== undefined && owner.uid !== reference.uid;
}

export function policyOf({ deletionTimestamp, finalizers = [] }: ObjectMeta): Policy | undefined {
  if (deletionTimestamp === undefined) return undefined;
  return (Object.keys(PROPAGATION) as Policy[]).find((policy) => finalizers.includes(PROPAGATION[policy]));
}

/** A Job's finalizer holds each pod until it is counted. Without the Job it would hold the pod forever. */
function isTracked({ record }: ViewEntry): boolean {
  return record.object.metadata.finalizers?.includes(JOB_TRACKING) === true;
}

function isAbandoned({ deletionTimestamp, finalizers, ownerReferences = [] }: ObjectMeta): boolean {
  if (deletionTimestamp === undefined || !finalizers?.includes(JOB_TRACKING)) return false;
  return !ownerReferences.some(({ controller, kind }) => controller && kind === 'Job');
}

function needsDeletion(entry: ViewEntry): boolean {
  return entry.record.object.metadata.deletionTimestamp === undefined || isTracked(entry);
}

function patch(entry: ViewEntry, metadata: Partial<ObjectMeta>): AnyEventObject {
  const untracked = isTracked(entry) && { finalizers: withoutTracking(entry.record.object.metadata) };
  return patchMetadata(entry, { ...untracked, ...metadata });
}

/** Deletes only at the observed revision, since the object may have been adopted in the meantime. */
function deletion(entry: ViewEntry, propagationPolicy?: Policy): AnyEventObject {
  if (isTracked(entry)) return patch(entry, {});
  const preconditions = { resourceVersion: String(entry.revision) };
  return { type: 'object.delete', body: { preconditions, propagationPolicy } };
}

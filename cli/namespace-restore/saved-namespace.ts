// Selects the objects of one namespace from a backup, and orders them for a restore. Pure.
import { recordOf } from '../../daemon/store/publications.ts';
import { savedObjects } from '../../daemon/store/saved-objects.ts';
import type { Snapshot, StoredRecord } from '../../daemon/store/snapshot.ts';
import { isCustomPlural, toToken } from '../../messaging/identity.ts';
import { HOSTED } from '../../schemas/custom/definition.ts';
import type { AdmissionPolicy } from '../../schemas/extension/admission-policy.ts';
import { groupBy } from '../../schemas/group-by.ts';
import { groupOf } from '../../schemas/kind.ts';
import { BUILT_IN } from '../../schemas/kind-table.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { controllerOf } from '../../schemas/owner.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { ROOT_CA } from '../../schemas/service-account.ts';
import type { SnapshotContent } from '../../schemas/volume/snapshot-content.ts';
import type { CatalogEntry } from '../volumes/catalog.ts';
import { CONSUMERS, STREAMS } from '../volumes/consumers.ts';
import { CLAIMS, CONTENTS, refusal } from '../volumes/objects.ts';

/** The kinds that run pods, and their revisions. Each precedes its controller, which would otherwise replace it. */
export const WORKLOADS: readonly string[] = [
  ...['controllerrevisions', 'pods', 'replicasets', 'replicationcontrollers', 'jobs'],
  ...['deployments', 'statefulsets', 'daemonsets', 'cronjobs'],
];

/**
 * Secrets precede claims, since one may open the snapshots' repository. So do consumers, which go back with a claim's
 * data. An operator finds its Secrets, claims and workloads before it sees its custom resource. All that limits a pod
 * precedes the workloads. Quotas are the last of these, since a namespace can exceed one that was lowered.
 */
const ORDER = [
  ...['namespaces', 'serviceaccounts', 'secrets', 'configmaps', STREAMS, CONSUMERS, CLAIMS],
  ...['other', 'resourcequotas'],
  ...WORKLOADS,
  'custom',
];

const MAX_NAMES = 20;
const ACTORS = 'only a restore of the whole cluster brings back actors and their work';
const CONTROLLED = 'controllers create new ones';
const OMITTED_KINDS: Readonly<Record<string, string>> = {
  deadletters: ACTORS,
  bulkoperations: ACTORS,
  volumesnapshots: 'each would take a new snapshot',
};

export interface SavedObject {
  /** As in the keys of the store. */
  readonly plural: string;
  readonly object: KubeObject;
}

export interface Omission {
  readonly plural: string;
  readonly count: number;
  readonly reason: string;
}

export class SavedNamespace {
  /** In the order of their creation, starting with the Namespace. */
  readonly objects: SavedObject[] = [];
  readonly omissions: Omission[] = [];
  readonly #records: ReadonlyMap<string, StoredRecord>;
  /** The kinds of the parameters of ValidatingAdmissionPolicies. */
  readonly #parameterKinds: readonly Pick<KubeObject, 'apiVersion' | 'kind'>[];
  #handles: ReadonlySet<string | undefined> | undefined;
  #lastWriteAt: number | undefined;

  /** Errors: `SETUP` if the backup lacks the namespace, or a part of it. */
  constructor({ records }: Snapshot, name: string) {
    this.#records = new Map(records.map((record) => [record.key, record]));
    this.#parameterKinds = savedObjects<AdmissionPolicy>({ records }, 'validatingadmissionpolicies').flatMap(
      ({ spec }) => spec?.paramKind ?? [],
    );
    const object = this.find('namespaces', name);
    if (!object)
      throw refusal(
        `the backup has no namespace "${name}", only ${namespacesIn(records)}. ` +
          'Correct the name, or choose a backup from before the deletion',
      );
    if (object.metadata.deletionTimestamp)
      throw refusal(`namespace "${name}" was being deleted during the backup: choose an earlier one`);
    this.objects.push({ plural: 'namespaces', object });
    const own = records.filter(({ key }) => key.split('.')[1] === toToken(name));
    for (const [plural, stored] of groupBy(own, ({ key }) => key.split('.')[0]!)) this.#add(plural, stored);
    const keyOf = (one: SavedObject) => `${one.plural} ${one.object.metadata.name}`;
    const rank = (one: SavedObject) =>
      rankOf(isCustomPlural(one.plural) && this.isParameter(one) ? 'other' : one.plural);
    this.objects.sort((a, b) => rank(a) - rank(b) || (keyOf(a) < keyOf(b) ? -1 : 1));
  }

  /** True if a policy may admit pods by this object. */
  isParameter({ object }: SavedObject): boolean {
    return this.#parameterKinds.some((one) => one.kind === object.kind && groupOf(one) === groupOf(object));
  }

  /** A backup does not store its time, but has the contents of the snapshots that were complete then. */
  isOlderThan({ handle, takenAt }: CatalogEntry): boolean {
    this.#handles ??= new Set(
      savedObjects<SnapshotContent>({ records: [...this.#records.values()] }, CONTENTS).map(
        ({ status }) => status?.snapshotHandle,
      ),
    );
    if (this.#handles.has(handle)) return false;
    this.#lastWriteAt ??= [...this.#records.values()].reduce(
      (last, stored) => Math.max(last, writtenAt(stored)),
      0,
    );
    return takenAt > this.#lastWriteAt;
  }

  /** Any object of the backup. */
  find<T extends KubeObject>(plural: string, name = '', namespace = ''): T | undefined {
    const stored = this.#records.get(`${plural}.${toToken(namespace)}.${toToken(name)}`);
    return stored && (objectIn(stored) as T);
  }

  #add(plural: string, records: readonly StoredRecord[]): void {
    const ofKind = this.#isActorKind(plural) ? ACTORS : OMITTED_KINDS[plural];
    if (ofKind) {
      this.omissions.push({ plural, count: records.length, reason: ofKind });
      return;
    }
    if (!isCustomPlural(plural) && !BUILT_IN.find(plural)) return;
    const all = records.map((stored) => ({ plural, object: objectIn(stored) }));
    for (const [reason, group] of groupBy(all, reasonToOmit)) {
      if (reason) this.omissions.push({ plural, count: group.length, reason });
      else for (const one of group) this.objects.push(one);
    }
  }

  #isActorKind(plural: string): boolean {
    if (!isCustomPlural(plural)) return false;
    const definition = this.find('customresourcedefinitions', plural.replaceAll('_', '.'));
    return !definition || Boolean(definition.metadata.annotations?.[HOSTED]);
  }
}

function writtenAt(stored: StoredRecord): number {
  const { object, actor } = recordOf(stored) ?? {};
  return Math.max(Date.parse(object?.metadata.creationTimestamp ?? '') || 0, actor?.storedAt ?? 0);
}

function objectIn(stored: StoredRecord): KubeObject {
  const record = recordOf(stored);
  if (!record) throw refusal(`the record ${stored.key} of the backup is damaged`);
  return record.object;
}

function namespacesIn(records: readonly StoredRecord[]): string {
  const names = records
    .flatMap(({ key }) => (key.startsWith('namespaces.') ? key.split('.')[2]! : []))
    .sort();
  const more = names.length > MAX_NAMES ? ` and ${names.length - MAX_NAMES} more` : '';
  return names.slice(0, MAX_NAMES).join(', ') + more;
}

function rankOf(plural: string): number {
  if (isCustomPlural(plural)) return ORDER.indexOf('custom');
  return ORDER.indexOf(ORDER.includes(plural) ? plural : 'other');
}

function reasonToOmit({ plural, object }: SavedObject): string | undefined {
  const { name, deletionTimestamp } = object.metadata;
  const controller = controllerOf(object)?.kind;
  if (controller === 'Pod' || controller === 'CronJob') return CONTROLLED;
  if (controller && ['pods', 'endpoints', 'endpointslices'].includes(plural)) return CONTROLLED;
  if (plural === 'configmaps' && name === ROOT_CA) return `the cluster creates ${ROOT_CA}`;
  // A deleted claim stays while a pod uses it, and its StatefulSet would create an empty one.
  if (deletionTimestamp && plural !== CLAIMS) return 'being deleted during the backup';
  if (plural !== 'pods') return undefined;
  const { spec, status } = object as Pod;
  if (status?.phase === 'Succeeded' || status?.phase === 'Failed') return 'finished';
  if ((spec?.restartPolicy ?? 'Always') === 'Always') return undefined;
  return 'they run to completion, and may have finished after the backup. To run one again, apply its manifest';
}

// Creates the missing objects of a namespace through the API, in two passes.
//
// The first creates each object without its owners, so that none is collected. The second refers it to the owners' new
// UIDs, and gives its fields back to their former managers, such as Helm. In between, its fields belong to the manager
// `troupe-restore`. A repeated run finishes the objects that have this manager, and changes no other that exists.
import type { Client } from '../../client/index.ts';
import { shellWord } from '../../daemon/printed-command.ts';
import { isCustomPlural } from '../../messaging/identity.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { NatsConsumer } from '../../schemas/jetstream/kinds.ts';
import { sameJson } from '../../schemas/json.ts';
import { groupOf, type Kind, resourceOf } from '../../schemas/kind.ts';
import type { KindTable } from '../../schemas/kind-table.ts';
import type { KubeObject, OwnerReference } from '../../schemas/object.ts';
import { controllerOf } from '../../schemas/owner.ts';
import { mergePatch } from '../../schemas/patch/merge-patch.ts';
import type { Service } from '../../schemas/service/kind.ts';
import { DEFAULT_ACCOUNT } from '../../schemas/service-account.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import type { Job } from '../../schemas/workload/job.ts';
import type { Session } from '../session.ts';
import {
  CONSUMERS,
  consumersAhead,
  describeAhead,
  type RestoredData,
  rewindConsumers,
  STREAMS,
  warnOfUndeclared,
} from '../volumes/consumers.ts';
import { CLAIMS, find, ignoring } from '../volumes/objects.ts';
import { awaitedSnapshot, findClaimData, missingData } from './claim-data.ts';
import { isFinishedJob, manifestOf, withoutRefusedAddress } from './manifests.ts';
import { type SavedNamespace, type SavedObject, WORKLOADS } from './saved-namespace.ts';

const AS_RESTORE = { fieldManager: 'troupe-restore' };
/** Without one of these, a workload or an operator could start with an empty volume, a new password or no limits. */
const PREREQUISITES = ['secrets', CLAIMS, 'limitranges', 'resourcequotas', 'networkpolicies'];

type Type = Pick<KubeObject, 'apiVersion' | 'kind'>;

export interface Outcome {
  created: number;
  existing: number;
  readonly failed: Set<SavedObject>;
  /** The names of the claims that wait for their data. */
  readonly waiting: string[];
}

const isUnfinished = ({ metadata }: KubeObject) =>
  metadata.managedFields?.some(({ manager }) => manager === AS_RESTORE.fieldManager) === true;

const qualified = (name: string, type: Type) => [name, groupOf(type)].filter(Boolean).join('.');
const labelOf = (type: Type, name: string) => `${qualified(type.kind.toLowerCase(), type)}/${name}`;

const argumentsFor = ({ metadata: { name, namespace } }: KubeObject) =>
  `${shellWord(name)}${namespace ? ` -n ${shellWord(namespace)}` : ''}`;

export class NamespaceRestore {
  readonly #session: Session;
  readonly #client: Client;
  readonly #kinds: KindTable;
  readonly #backup: SavedNamespace;
  readonly #isDryRun: boolean;
  readonly #unfinished: SavedObject[] = [];
  readonly #outcome: Outcome = { created: 0, existing: 0, failed: new Set(), waiting: [] };

  constructor(session: Session, client: Client, kinds: KindTable, backup: SavedNamespace, isDryRun: boolean) {
    this.#session = session;
    this.#client = client;
    this.#kinds = kinds;
    this.#backup = backup;
    this.#isDryRun = isDryRun;
  }

  /** Prints a line for each object. `restoreData` runs before any object that could create an empty stream. */
  async run(restoreData: () => Promise<void>): Promise<Outcome> {
    const [namespace, ...objects] = this.#backup.objects;
    await this.#restore(namespace!);
    await restoreData();
    for (const saved of objects) await this.#attempt(saved, () => this.#restore(saved));
    for (const saved of this.#isDryRun ? [] : this.#unfinished)
      await this.#attempt(saved, () => this.#finish(saved).catch(ignoring('NOT_FOUND')));
    return this.#outcome;
  }

  /** A refused object does not stop the others, but an outage does. */
  async #attempt(saved: SavedObject, work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (!(error instanceof TroupeError) || ['UNAVAILABLE', 'TIMEOUT'].includes(error.code)) throw error;
      this.#outcome.failed.add(saved);
      this.#session.warn(`${labelOf(saved.object, saved.object.metadata.name)} failed: ${error.message}`);
    }
  }

  async #restore(saved: SavedObject): Promise<void> {
    const { plural, object } = saved;
    const kind = this.#kinds.of(object);
    if (!kind)
      throw new TroupeError(
        'SETUP',
        `install the definition of ${object.kind} in ${object.apiVersion} first`,
      );
    const live = await this.#find(object, object.metadata.name);
    const givesWay = live && kind.isPlaceholder?.(live) && !kind.isPlaceholder(object);
    if (live && !givesWay && !this.#isNewDefaultAccount(saved)) return this.#keep(saved, live);
    if (await this.#hasLiveController(saved)) return this.#print(saved, 'left out', 'its controller exists');
    this.#checkPrerequisites(saved);
    const { patch, note } = plural === CLAIMS ? await this.#fill(saved) : { patch: {}, note: noteOn(saved) };
    const manifest = mergePatch(manifestOf(saved, kind), patch) as KubeObject;
    if (!this.#isDryRun) await this.#create(saved, manifest);
    this.#unfinished.push(saved);
    this.#outcome.created += 1;
    this.#print(saved, 'created', note);
  }

  async #keep(saved: SavedObject, live: KubeObject): Promise<void> {
    if (live.metadata.deletionTimestamp)
      throw new TroupeError(
        'SETUP',
        `${labelOf(live, live.metadata.name)} is being deleted: wait until it is gone. ` +
          `To see what holds it: troupe why ${qualified(live.kind.toLowerCase(), live)} ${argumentsFor(live)}`,
      );
    if (isUnfinished(live)) this.#unfinished.push(saved);
    const awaited = saved.plural === CLAIMS && (await awaitedSnapshot(this.#session, live as VolumeClaim));
    const note = awaited ? (await this.#fill(saved, awaited)).note : differenceOf(saved, live);
    this.#outcome.existing += 1;
    this.#print(saved, 'exists', note);
  }

  /** A new namespace creates this account itself, without the pull secrets and annotations of the saved one. */
  #isNewDefaultAccount({ plural, object }: SavedObject): boolean {
    const isNewNamespace = this.#unfinished[0]?.plural === 'namespaces';
    return isNewNamespace && plural === 'serviceaccounts' && object.metadata.name === DEFAULT_ACCOUNT;
  }

  /** A controller that has kept running has removed this workload, whose pods would run an earlier template. */
  async #hasLiveController({ plural, object }: SavedObject): Promise<boolean> {
    const reference = WORKLOADS.includes(plural) ? controllerOf(object) : undefined;
    const controller = reference && (await this.#find(reference, reference.name));
    return controller !== undefined && !isUnfinished(controller);
  }

  #checkPrerequisites({ plural }: SavedObject): void {
    if (!WORKLOADS.includes(plural) && !isCustomPlural(plural)) return;
    const isNeeded = (one: SavedObject) =>
      PREREQUISITES.includes(one.plural) || this.#backup.isParameter(one);
    const { object } = [...this.#outcome.failed].find(isNeeded) ?? {};
    if (object) throw new TroupeError('SETUP', `it may need ${labelOf(object, object.metadata.name)}`);
  }

  async #fill({ object }: SavedObject, awaited?: string): Promise<{ patch: object; note: string }> {
    const claim = object as VolumeClaim;
    let data = await findClaimData(this.#session, this.#backup, claim, awaited);
    if (data.moment && !(await this.#setConsumersBack({ claim, moment: data.moment })))
      data = missingData(
        claim,
        `a consumer that cannot go back would skip messages. Delete it, give it a NatsConsumer with "adopt: true", ` +
          `or fill the claim ${data.note} with "troupe volume restore" and --keep-consumers`,
      );
    if (!this.#isDryRun) await data.prepare?.();
    if (data.warning) this.#session.warn(`Warning: ${data.warning}`);
    if (!data.isMissing) return data;
    this.#outcome.waiting.push(object.metadata.name);
    return { patch: data.patch, note: `stays Pending, because ${data.note}` };
  }

  /**
   * This precedes the claim's data, because a repeated run changes nothing for a claim that has it. Resolves to false
   * if a program's own consumer may stay ahead.
   */
  async #setConsumersBack(data: RestoredData): Promise<boolean> {
    const { object: failed } = [...this.#outcome.failed].find(({ plural }) => plural === CONSUMERS) ?? {};
    if (failed)
      throw new TroupeError('SETUP', `${labelOf(failed, failed.metadata.name)} must go back with it`);
    const planned = (kind: string) =>
      this.#backup.objects.flatMap(({ plural, object }) => (this.#isDryRun && plural === kind ? object : []));
    const ahead = await consumersAhead(this.#session, [data], planned(CONSUMERS) as NatsConsumer[]);
    for (const one of ahead) for (const line of describeAhead(one)) this.#session.warn(line);
    if (!this.#isDryRun) await rewindConsumers(this.#session, ahead);
    return !(await warnOfUndeclared(this.#session, data, planned(STREAMS)));
  }

  async #create(saved: SavedObject, manifest: KubeObject): Promise<void> {
    try {
      await this.#client.create(manifest, AS_RESTORE);
    } catch (error) {
      if (hasCode(error, 'ALREADY_EXISTS') && this.#isNewDefaultAccount(saved))
        return this.#patch(manifest, manifest);
      const service = saved.plural === 'services' && withoutRefusedAddress(manifest as Service, error);
      if (!service) throw error;
      this.#session.warn(`Warning: ${(error as Error).message}, so it gets another`);
      await this.#create(saved, service);
    }
  }

  async #finish(saved: SavedObject): Promise<void> {
    const { object } = saved;
    const { name, ownerReferences: formerOwners = [], managedFields = [] } = object.metadata;
    const live = await this.#find(object, name);
    if (!live) return;
    if (isFinishedJob(saved) && !isFinishedJob({ ...saved, object: live }))
      await this.#patch(live, { status: object.status }, 'status');
    // The run that creates the owner must still find this object unfinished.
    const failedUids = [...this.#outcome.failed].map((one) => one.object.metadata.uid);
    if (formerOwners.some(({ uid }) => failedUids.includes(uid))) return;
    const newUids = await this.#addOwners(live, formerOwners);
    let text = JSON.stringify(managedFields.filter(({ manager }) => manager !== AS_RESTORE.fieldManager));
    for (const [former, uid] of newUids) text = text.replaceAll(former, uid);
    // An empty list would keep the stored managers, and one empty entry clears them.
    await this.#patch(live, {
      metadata: { uid: live.metadata.uid, managedFields: text === '[]' ? [{}] : JSON.parse(text) },
    });
  }

  /** Resolves to the owners' UIDs, by their former ones. A controller may have adopted the object already. */
  async #addOwners(live: KubeObject, formerOwners: readonly OwnerReference[]): Promise<Map<string, string>> {
    const { name, uid, ownerReferences: present = [] } = live.metadata;
    const newUids = new Map<string, string>();
    const added: OwnerReference[] = [];
    for (const former of formerOwners) {
      const { metadata: owner } = (await this.#find(former, former.name)) ?? {};
      if (!owner?.uid || owner.deletionTimestamp) {
        this.#session.warn(
          `Warning: ${labelOf(live, name)} has lost its owner ${labelOf(former, former.name)}`,
        );
        continue;
      }
      newUids.set(former.uid, owner.uid);
      if (!present.some((one) => one.uid === owner.uid || (one.controller && former.controller)))
        added.push({ ...former, uid: owner.uid });
    }
    if (added.length > 0)
      await this.#patch(live, { metadata: { uid, ownerReferences: [...present, ...added] } });
    return newUids;
  }

  async #find(type: Type, name: string): Promise<KubeObject | undefined> {
    const kind = this.#kinds.all.find((one) => one.kind === type.kind && groupOf(one) === groupOf(type));
    return kind && find(this.#session, ...this.#address(kind, name));
  }

  async #patch(object: KubeObject, patch: object, subresource?: string): Promise<void> {
    const address = this.#address(this.#kinds.of(object)!, object.metadata.name);
    await this.#client.patch(...address, patch, { ...AS_RESTORE, subresource });
  }

  #address(kind: Kind, name: string): [kind: string, path: string] {
    return [qualified(resourceOf(kind), kind), kind.namespaced ? `${this.#session.namespace}/${name}` : name];
  }

  #print({ object }: SavedObject, result: string, note?: string): void {
    const mode = this.#isDryRun && result === 'created' ? ' (dry run)' : '';
    this.#session.print(
      `${labelOf(object, object.metadata.name)} ${result}${mode}${note ? `: ${note}` : ''}`,
    );
  }
}

function noteOn(saved: SavedObject): string | undefined {
  if (isFinishedJob(saved)) return 'it had finished, and does not run again';
  if (saved.plural === 'jobs') {
    const command = `troupe patch job ${argumentsFor(saved.object)} -p '{"spec":{"suspend":false}}'`;
    return `it is suspended, because it may have finished after the backup. To run it: ${command}`;
  }
  const { owner, status } = saved.object.metadata.labels ?? {};
  const isPending = owner === 'helm' && status?.startsWith('pending-');
  return isPending ? `the release is ${status}, so Helm refuses upgrades until you roll it back` : undefined;
}

/** Points out what an application that was installed again has replaced, such as a password or a volume. */
function differenceOf({ plural, object }: SavedObject, live: KubeObject): string | undefined {
  if (plural === 'jobs' && (live as Job).spec?.suspend) return 'it is suspended';
  if (plural === CLAIMS) {
    const { spec, metadata } = live as VolumeClaim;
    const hasData = spec?.dataSource || spec?.volumeName === (object as VolumeClaim).spec?.volumeName;
    return hasData || metadata.uid === object.metadata.uid
      ? undefined
      : 'it is newer than the backup, and is not filled. To replace its data with the last snapshot from before it: ' +
          `troupe volume restore ${argumentsFor(live)} --at ${metadata.creationTimestamp}`;
  }
  if (plural === 'namespaces' && !sameJson(object.metadata.labels, live.metadata.labels))
    return 'differs from the backup in labels';
  const field = ['data', 'imagePullSecrets'].find((name) => !sameJson(object[name], live[name]));
  return field && `differs from the backup in ${field}`;
}

// Keeps the logs of this node's deleted and evicted pods, until they expire, exceed the budget, the disk is short or
// their namespace is deleted. A deletion waits only for a rename, and never fails because its logs cannot be kept.
//
// The record is written before the folder is moved, and removed after it. So a crash leaves no logs without an owner.
import { backgroundOf } from '../../../../messaging/background-clock.ts';
import { encode } from '../../../../messaging/envelope.ts';
import type { Clock, Trace } from '../../../../messaging/ports.ts';
import { serialQueue } from '../../../../messaging/serial-queue.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import {
  type KeptLogsRequest,
  type KeptPods,
  listOfKeptPods,
  type Namespaces,
  type Owner,
} from '../../../../schemas/protocols/kept-logs.ts';
import type { Files } from '../../ports/computer.ts';
import type { AgentLimits } from '../limits.ts';
import { isUid } from '../pod/checkpoint.ts';
import { overBudget } from './kept-budget.ts';
import {
  KEPT_LOGS,
  type KeptRecord,
  keptFolderOf,
  measure,
  readRecord,
  recordFileOf,
  removeOldParts,
} from './kept-record.ts';

interface Entry {
  record: KeptRecord;
  /** 0 until it is measured. */
  bytes: number;
  isTrimmed?: boolean;
  /** Settles when the folder has been moved. */
  readonly moved?: Promise<void>;
}

type Describe = () => Promise<KeptRecord | undefined>;

export interface KeptLogsOptions {
  readonly files: Files;
  readonly clock: Clock;
  readonly limits: AgentLimits;
  readonly trace: Trace;
  /** Aborted when the agent stops. */
  readonly signal: AbortSignal;
  /** Asks a host which of these namespaces are deleted. */
  readonly deletedAmong: (namespaces: Namespaces) => Promise<Namespaces>;
}

export class KeptLogs {
  private readonly options: KeptLogsOptions;
  /** By pod UID. */
  private readonly entries = new Map<string, Entry>();
  /** The records of the pods that are being removed, by UID. Their logs are still in the pod's own folder. */
  private readonly pending = new Map<string, Promise<KeptRecord | undefined>>();
  /** By UID: settles when the logs of a pod that is being evicted are here. */
  private readonly evictions = new Map<string, Promise<unknown>>();
  private readonly serialize = serialQueue();
  private loaded: Promise<void> = Promise.resolve();

  constructor(options: KeptLogsOptions) {
    this.options = options;
  }

  /** Loads the logs that earlier agents have kept, and checks all logs periodically until the agent stops. */
  async run(): Promise<void> {
    const { clock, limits, signal } = this.options;
    this.loaded = this.inTurn(() => this.load());
    while (!signal.aborted) {
      await this.inTurn(() => this.prune());
      await backgroundOf(clock).sleep(limits.keptLogCheckMs, signal);
      if (!signal.aborted) await this.checkNamespaces();
    }
  }

  /** The first half of {@link keep}, which can run while the pod's sandbox is removed. */
  prepare(uid: string, describe: Describe): void {
    const evicted = this.evictions.get(uid) ?? Promise.resolve();
    const record = evicted.then(() => this.writeRecord(uid, describe));
    this.pending.set(uid, record);
  }

  /** They are read as the logs of a pod that exists, and are listed only after {@link keep}. */
  async keepEvicted(uid: string, folder: string, describe: Describe): Promise<void> {
    const moved = this.writeRecord(uid, () => describe().then((one) => one && { ...one, podExists: true }))
      .then((record) => this.move(uid, folder, record))
      .finally(() => this.evictions.delete(uid));
    this.evictions.set(uid, Promise.allSettled([moved]));
    await moved;
  }

  private async writeRecord(uid: string, describe: Describe) {
    await this.loaded;
    try {
      // An earlier agent or attempt has kept the logs.
      if (this.entries.has(uid)) return undefined;
      const record = await describe();
      if (record) await this.options.files.write(recordFileOf(uid), encode(record));
      return record;
    } catch (error) {
      this.warn(error);
      return undefined;
    }
  }

  /** Moves the folder of a pod's logs here, or removes it if there is no record. */
  async keep(uid: string, folder: string): Promise<void> {
    const { files, clock } = this.options;
    const record = await this.pending.get(uid);
    this.pending.delete(uid);
    const evicted = this.entries.get(uid);
    if (evicted?.record.podExists && !this.hasExpired(evicted.record)) {
      const { podExists: _, pod, ...rest } = evicted.record;
      evicted.record = { ...rest, pod: { ...pod, deletedAt: clock.now() } };
      void this.inTurn(async () => {
        if (this.entries.has(uid)) await files.write(recordFileOf(uid), encode(evicted.record));
      });
    }
    await this.move(uid, folder, record);
  }

  private async move(uid: string, folder: string, record: KeptRecord | undefined): Promise<void> {
    const { files } = this.options;
    if (!record) return files.remove(folder);
    const entry = { record, bytes: 0, moved: files.rename(folder, keptFolderOf(uid)) };
    this.entries.set(uid, entry);
    try {
      await entry.moved;
    } catch (error) {
      // A pod that has printed nothing may have no folder.
      if (!hasCode(error, 'NOT_FOUND')) {
        this.warn(error);
        await this.remove(uid);
        return files.remove(folder);
      }
    }
    void this.inTurn(async () => {
      entry.bytes = await measure(files, record);
      await this.prune();
    });
  }

  async list({ namespaceUid, name, owner }: KeptLogsRequest): Promise<KeptPods> {
    await this.loaded;
    // A Job fails as soon as its pod has stopped, and the user asks at once.
    const records = new Set(await Promise.all(this.pending.values()));
    for (const { record } of this.entries.values()) if (!record.podExists) records.add(record);
    const isOwner = (one: Owner) =>
      one.kind === owner?.kind && one.name === owner.name && (owner.uid ?? one.uid) === one.uid;
    const pods = [...records]
      .flatMap((record) =>
        record?.namespaceUid === namespaceUid && !this.hasExpired(record) ? record.pod : [],
      )
      .filter((pod) => (name ?? pod.name) === pod.name && (!owner || pod.owners.some(isOwner)));
    return listOfKeptPods(pods);
  }

  async find(uid: string): Promise<KeptRecord | undefined> {
    await this.loaded;
    await this.entries.get(uid)?.moved?.catch(() => {});
    const record = this.entries.get(uid)?.record;
    return record && !this.hasExpired(record) ? record : undefined;
  }

  has(uid: string): boolean {
    return this.entries.has(uid);
  }

  /** For a pod that runs on this node again. Never rejects. */
  forget(uid: string): void {
    if (this.entries.has(uid)) void this.inTurn(() => this.remove(uid));
  }

  /** Returns true if there were any logs. Never rejects. */
  async removeAll(): Promise<boolean> {
    await this.loaded;
    const uids = [...this.entries.keys()];
    for (const uid of uids) await this.inTurn(() => this.remove(uid));
    return uids.some((uid) => !this.entries.has(uid));
  }

  /** Removes the logs of deleted namespaces. With `only`, it checks just the namespaces of that name. Never rejects. */
  async checkNamespaces(only?: string): Promise<void> {
    await this.loaded;
    const names = new Map(
      [...this.entries.values()].map(({ record }) => [record.namespaceUid, record.namespace]),
    );
    const namespaces = [...names].flatMap(([uid, name]) => ((only ?? name) === name ? { name, uid } : []));
    if (namespaces.length === 0) return;
    // Without a reply they stay until the next check. No host lets anybody read them meanwhile.
    const deleted = await this.options.deletedAmong({ namespaces }).catch(() => undefined);
    const uids = new Set(deleted?.namespaces.map(({ uid }) => uid));
    for (const [uid, { record }] of [...this.entries])
      if (uids.has(record.namespaceUid)) await this.inTurn(() => this.remove(uid));
  }

  private async load(): Promise<void> {
    const { files } = this.options;
    const names = await files.list(KEPT_LOGS);
    for (const uid of new Set(names.map((name) => name.replace(/\.json$/, '')).filter(isUid))) {
      const record = names.includes(uid) ? await readRecord(files, uid) : undefined;
      if (record) this.entries.set(uid, { record, bytes: await measure(files, record) });
      else await this.remove(uid);
    }
  }

  private async prune(): Promise<void> {
    const { files, limits } = this.options;
    for (const [uid, { record }] of this.entries) if (this.hasExpired(record)) await this.remove(uid);
    for (;;) {
      const [first, ...others] = overBudget([...this.entries.values()], limits);
      if (!first) return;
      // The last pod of a workload loses its oldest lines before it loses all.
      if (others.length > 0 || first.isTrimmed) await this.remove(first.record.pod.uid);
      else {
        first.isTrimmed = true;
        await removeOldParts(files, first.record.pod);
        first.bytes = await measure(files, first.record);
      }
    }
  }

  /** A clock that is set back does not extend the time by more than that. */
  private hasExpired({ pod }: KeptRecord): boolean {
    const { clock, limits } = this.options;
    return Math.abs(clock.now() - pod.deletedAt) >= limits.keptLogMs;
  }

  /** The entry goes first, so that a reader can tell a removed log from one that has ended. */
  private async remove(uid: string): Promise<void> {
    const { files } = this.options;
    const entry = this.entries.get(uid);
    this.entries.delete(uid);
    try {
      await files.remove(keptFolderOf(uid));
      await files.remove(recordFileOf(uid));
    } catch (error) {
      if (entry) this.entries.set(uid, entry);
      throw error;
    }
  }

  /** Never rejects: the next check tries again. */
  private inTurn(work: () => Promise<void>): Promise<void> {
    return this.serialize(async () => {
      if (!this.options.signal.aborted) await work();
    }).catch((error: unknown) => this.warn(error));
  }

  private warn(error: unknown): void {
    const { trace, signal } = this.options;
    if (!signal.aborted)
      trace.log('warn', 'failed to update the logs of deleted pods', { error: String(error) });
  }
}

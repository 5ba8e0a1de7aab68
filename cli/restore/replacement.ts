// Protects the store that a whole restore replaces: says what will be lost, asks, saves it, and prints the way back.
// All of this goes to standard error, because scripts read the standard output.
import { resolve } from 'node:path';
import type { EncryptionKey } from '../../daemon/nats-server/encryption.ts';
import { shellWord } from '../../daemon/printed-command.ts';
import type { Backup } from '../../daemon/store/backup-file.ts';
import { withRevocationsOf } from '../../daemon/store/kept-revocations.ts';
import { withoutPodCredentials } from '../../daemon/store/lost-credentials.ts';
import { withConnection } from '../../daemon/store/maintenance.ts';
import { clusterKey } from '../../daemon/store/object-stream.ts';
import { type ReplacedStore, ReplacedStores } from '../../daemon/store/replaced-stores.ts';
import type { RestoreOptions } from '../../daemon/store/restore-streams.ts';
import {
  type AffectedConsumer,
  affectedConsumers,
  withRewinds,
} from '../../daemon/store/restored-consumers.ts';
import {
  hasReadOnlyRepositories,
  withReadOnlyRepositories,
  withTwoWritersOf,
} from '../../daemon/store/restored-repositories.ts';
import { type VolumeChanges, volumeChanges, withNewerVolumes } from '../../daemon/store/restored-volumes.ts';
import { type StreamName, streamList, type Transfer } from '../../daemon/store/saved-stream.ts';
import { type Snapshot, takeSnapshot } from '../../daemon/store/snapshot.ts';
import { takeBackup } from '../../daemon/store/take-backup.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { requireConsent } from '../confirm.ts';
import { snapshotWarnings } from '../doctor/recovery-checks.ts';
import type { Session } from '../session.ts';
import { checkNoGaps } from '../up/backup-source.ts';
import { holdLocalNode } from './local-node.ts';
import {
  consumerChanges,
  objectLosses,
  ownVolumeAdvice,
  refuseRewinds,
  volumeAdvice,
  volumeLosses,
} from './losses.ts';
import { lostStreamWarnings } from './lost-streams.ts';
import { missingImageAdvice } from './missing-images.ts';
import type { RestoreTarget } from './target.ts';
import { undeclaredAhead } from './undeclared-consumers.ts';

export interface ReplacementOptions {
  /** The argument that names the backup. */
  readonly source: string;
  /** The key that the backup was read with. */
  readonly key: EncryptionKey | undefined;
  /** What the backup lacks of the data that is to be restored. */
  readonly gaps: readonly string[];
  readonly replaceStreams?: boolean;
  readonly yes?: boolean;
}

export class Replacement {
  readonly #session: Session;
  readonly #target: RestoreTarget;
  readonly #options: ReplacementOptions;
  readonly #files: ReplacedStores;
  readonly #key: EncryptionKey | undefined;
  readonly #gaps: string[];
  #backup: Backup;
  /** True if the user has agreed on the premise that the store is saved. */
  #isSavePromised = false;
  #saved: ReplacedStore | undefined;
  #volumes: VolumeChanges = { claims: [], newer: [] };
  #consumers: readonly AffectedConsumer[] = [];

  constructor(session: Session, target: RestoreTarget, backup: Backup, options: ReplacementOptions) {
    this.#session = session;
    this.#target = target;
    this.#backup = backup;
    this.#options = options;
    this.#gaps = [...options.gaps];
    this.#files = new ReplacedStores(target.directory);
    this.#key = target.storeKey ?? options.key;
  }

  /** Resolves to true if it has asked. Errors: `SETUP` for a no; a UsageError. */
  async confirm(): Promise<boolean> {
    const { yes, replaceStreams } = this.#options;
    await this.warnOfLostStreams();
    if ((yes && !replaceStreams) || (await this.#target.isEmpty())) return false;
    const effect = `this replaces ${this.#replaced()}`;
    for (const line of yes ? [`Warning: ${effect}`] : await this.#losses()) this.#session.warn(line);
    return requireConsent(this.#session.io, {
      command: 'restore',
      yes,
      effect,
      declined: 'nothing was restored',
    });
  }

  async warnOfLostStreams(): Promise<void> {
    const warnings = await lostStreamWarnings(this.#backup, this.#target, this.#session.clock);
    for (const line of [...(this.#backup.omissions ?? []), ...warnings]) this.#session.warn(line);
  }

  /** Prints what {@link confirm} would. Call only if the target is not empty. */
  async preview(): Promise<void> {
    await this.warnOfLostStreams();
    for (const line of await this.#losses()) this.#session.warn(line);
    this.#session.warn(`A restore would replace ${this.#replaced()}. Nothing was changed.`);
  }

  #replaced(): string {
    const { cluster } = this.#backup;
    const streams = this.#replacedStreams();
    const more = streams.length > 0 ? `, and its streams ${streamList(streams)}` : '';
    return `all objects of the ${this.#target.isRunning ? 'running ' : ''}cluster "${cluster}"${more}`;
  }

  /** The options with which a restore saves the store before it changes it. */
  restoreOptions(transfer: Transfer): RestoreOptions {
    return {
      ...transfer,
      onGap: (gap) => this.#gaps.push(gap),
      keepsLiveStreams: !this.#options.replaceStreams,
      beforeReplace: (backup, wasInterrupted) => this.save(backup, wasInterrupted, transfer),
    };
  }

  /** Call when no host writes to the store. Resolves to what the store gets. */
  async save(backup: Backup, wasInterrupted: boolean, transfer: Transfer): Promise<Backup> {
    // The agents of members return with their hosts, and their containers still run.
    if (!this.#target.isRunning) await holdLocalNode(this.#target.directory);
    if (await this.#target.isEmpty())
      return withoutPodCredentials(backup, undefined, this.#session.clock.now());
    // An interrupted restore has left a mixture, so the way back leads to what it has saved.
    const earlier = wasInterrupted ? await this.#files.unfinished(this.#key) : undefined;
    try {
      this.#saved = earlier?.backup.cluster === backup.cluster ? earlier : await this.#takeBackup(transfer);
      await this.#files.begin(this.#saved.path);
    } catch (cause) {
      if (transfer.signal?.aborted) throw this.#session.interrupted();
      const problem = `the current store could not be saved: ${(cause as Error).message}`;
      if (this.#isSavePromised || isComplete(await this.#read().catch(() => undefined)))
        throw new TroupeError('SETUP', `nothing was restored, because ${problem}`);
      transfer.warn(`this restore cannot be undone, because ${problem}`);
      await this.#files.begin(undefined).catch(() => {});
    }
    const current = this.#saved?.backup ?? (await this.#read().catch(() => undefined));
    if (!current) {
      transfer.warn(
        'the current store cannot be read: repeat the revocations that you have made since the backup',
      );
      return withoutPodCredentials(backup, undefined, this.#session.clock.now());
    }
    this.#volumes = volumeChanges(current, backup);
    // A trial stays a trial, whichever backup of its original it gets.
    const guarded = hasReadOnlyRepositories(current) ? withReadOnlyRepositories(backup) : backup;
    this.#backup = withTwoWritersOf(current, guarded, this.#session.clock.now());
    this.#consumers = this.#affectedConsumers(current, backup, this.#volumes);
    this.#gaps.push(...(await this.#undeclaredAhead(current)));
    const restored = withRewinds(
      withNewerVolumes(this.#backup, current, this.#session.clock.now()),
      this.#consumers,
    );
    return withoutPodCredentials(withRevocationsOf(current, restored), current, this.#session.clock.now());
  }

  #affectedConsumers(current: Snapshot, backup: Backup, volumes: VolumeChanges): AffectedConsumer[] {
    const affected = affectedConsumers(current, backup, volumes);
    if (!this.#target.isRunning) return affected;
    refuseRewinds(affected, volumes, this.#target.clientFlags);
    // What remains are claims that had no volume in the backup.
    return affected.map((one) => ({ ...one, position: undefined }));
  }

  #undeclaredAhead(current: Snapshot): Promise<string[]> {
    const restore = { current, backup: this.#backup, replaced: this.#replacedStreams() };
    return undeclaredAhead(restore, this.#target, this.#session.clock);
  }

  #replacedStreams(): readonly StreamName[] {
    return (this.#options.replaceStreams && this.#backup.streams) || [];
  }

  /** Call when the store is replaced. Errors: `SETUP` if the restore has left something out. */
  async finish(): Promise<void> {
    const { clientFlags } = this.#target;
    const lines = [
      ...this.#wayBack(),
      ...volumeLosses(this.#volumes),
      ...consumerChanges(this.#consumers.filter(({ position }) => position !== undefined)),
      ...volumeAdvice(this.#volumes, clientFlags),
      ...(await this.#saveOwnVolumes()),
      ...snapshotWarnings(this.#backup, clientFlags).map(({ found, cure }) => `WARNING: ${found}; ${cure}`),
      ...missingImageAdvice(this.#backup, this.#saved?.backup, clientFlags),
    ];
    for (const line of lines) this.#session.warn(line);
    if (this.#saved)
      await this.#files
        .finish(this.#session.clock.now(), [this.#saved.path, resolve(this.#options.source)])
        .catch(({ message }: Error) => this.#session.warn(`WARNING: cannot delete an old file: ${message}`));
    const ahead = this.#consumers.filter(({ position }) => position === undefined);
    checkNoGaps('the restore is incomplete, although everything else is restored', [
      ...this.#gaps,
      ...consumerChanges(ahead),
    ]);
  }

  async #saveOwnVolumes(): Promise<string[]> {
    const path = this.#saved?.path;
    if (!path) return [];
    return await ownVolumeAdvice(this.#volumes, this.#target.clientFlags, (number, manifest) =>
      this.#files.saveManifest(path, number, manifest),
    ).catch(({ message }: Error) => [`WARNING: cannot save the manifests of your own volumes: ${message}`]);
  }

  async #read(): Promise<Snapshot> {
    const store = { cluster: this.#backup.cluster, clock: this.#session.clock };
    const snapshot = await this.#target.open((servers) => withConnection(store, servers, takeSnapshot));
    if (!snapshot) throw new TroupeError('SETUP', 'its stream is missing or unreadable');
    return snapshot;
  }

  async #losses(): Promise<string[]> {
    const current = await this.#read().catch((error: Error) => error);
    if (current instanceof Error) return [`The current store cannot be read or saved: ${current.message}.`];
    this.#isSavePromised = isComplete(current);
    const volumes = volumeChanges(current, this.#backup);
    return [
      ...objectLosses(current, this.#backup),
      ...volumeLosses(volumes),
      ...consumerChanges(this.#affectedConsumers(current, this.#backup, volumes)),
      ...(await this.#undeclaredAhead(current)),
      this.#isSavePromised
        ? `The current store is first saved in ${this.#files.folder}.`
        : 'The current store is incomplete, and cannot be saved.',
    ];
  }

  async #takeBackup(transfer: Transfer): Promise<ReplacedStore> {
    const { cluster } = this.#backup;
    const replaced = this.#replacedStreams();
    const path = await this.#files.newPath(transfer.clock.now());
    const live: StreamName[] = [];
    const options = {
      ...transfer,
      warn: (warning: string) => transfer.warn(`while saving the current store: ${warning}`),
      cluster,
      encryptionKey: this.#key,
      acceptsDamage: true,
      withStreams: replaced.length > 0,
      selectStreams: <T extends StreamName>(all: readonly T[]) => {
        const selected = all.filter((one) => includes(replaced, one));
        live.push(...selected);
        return selected;
      },
    };
    const saved = await this.#target.open((servers) => takeBackup(path, { ...options, servers }));
    const lacking = live.filter((one) => !includes(saved.streams, one));
    if (lacking.length > 0 && isComplete(saved.backup))
      throw new TroupeError(
        'SETUP',
        `${path} lacks the streams ${streamList(lacking)}: delete them to restore anyway`,
      );
    return { path, backup: saved.backup, hasStreams: saved.streams.length > 0 };
  }

  #wayBack(): string[] {
    if (!this.#saved) return [];
    const { restoreFlags, storeKey, isRunning } = this.#target;
    const file = shellWord(this.#saved.path);
    const streams = this.#saved.hasStreams ? ' --replace-streams' : '';
    const key = this.#key && !storeKey ? ` --encryption-key-file ${shellWord(this.#key.file)}` : '';
    const location = restoreFlags + streams + key;
    const when = isRunning ? '' : ' while the store is not in use';
    const login = this.#session.globals.server?.includes('@') ? ', with the login in its URL' : '';
    return [
      `The replaced store was saved. To undo this restore, run this${when}${login}:`,
      `  troupe restore ${file}${location}`,
    ];
  }
}

/** False if the store is damaged or an interrupted restore has left it, so that it need not be saved. */
const isComplete = (store: Snapshot | undefined): boolean =>
  store?.records.some(({ key }) => key === clusterKey(store.cluster)) ?? false;

const includes = (streams: readonly StreamName[], { account, name }: StreamName): boolean =>
  streams.some((one) => one.account === account && one.name === name);

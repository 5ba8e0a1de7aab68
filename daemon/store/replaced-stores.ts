// The backups that a restore takes of the store that it replaces.
import { mkdir, readFile, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { writeDurably } from '../../messaging/nats-server/durable-file.ts';
import type { EncryptionKey } from '../nats-server/encryption.ts';
import { namesIn, REPLACED_STORES, removeIfEmpty } from '../state/state-files.ts';
import { type Backup, readBackup, writeBackup } from './backup-file.ts';

/** A user who tries one backup after another still needs the first file, so each day's first is exempt from `max`. */
const RETENTION = { min: 3, max: 10, ms: 7 * 86_400_000 };
const FILE = /^\d{8}T\d{9}Z\.backup$/;
const PARTIAL_FILE = /^\d{8}T\d{9}Z\.backup\.\d+\.new$/;
const MANIFEST = /^\d{8}T\d{9}Z\.backup\.\d+\.json$/;

const nameAt = (ms: number): string => `${new Date(ms).toISOString().replaceAll(/[-:.]/g, '')}.backup`;
const dayOf = (path = ''): string => basename(path).slice(0, 8);

export interface ReplacedStore {
  readonly path: string;
  readonly backup: Backup;
  readonly hasStreams: boolean;
}

export class ReplacedStores {
  readonly folder: string;
  /** Has the name of the file of a restore that has not finished. */
  readonly #mark: string;

  /** `directory` is a state directory, or the private folder of a local store. */
  constructor(directory: string) {
    this.folder = join(directory, REPLACED_STORES);
    this.#mark = join(this.folder, 'unfinished');
  }

  async newPath(nowMs: number): Promise<string> {
    await mkdir(this.folder, { recursive: true, mode: 0o700 });
    return join(this.folder, nameAt(nowMs));
  }

  /** Call before the store changes. Without `path`, the store was not saved. */
  begin(path: string | undefined): Promise<void> {
    return path ? writeDurably(this.#mark, basename(path)) : rm(this.#mark, { force: true });
  }

  /** What an interrupted restore has saved, if that is still readable. */
  async unfinished(key: EncryptionKey | undefined): Promise<ReplacedStore | undefined> {
    try {
      const path = join(this.folder, basename(await readFile(this.#mark, 'utf8')));
      const backup = await readBackup(path, key);
      return { path, backup, hasStreams: Boolean(backup.streams?.length) };
    } catch {
      return undefined;
    }
  }

  /** Writes a manifest that expires with the saved store at `path`. Resolves to its own path. */
  async saveManifest(path: string, number: number, manifest: object): Promise<string> {
    const file = `${path}.${number}.json`;
    await writeDurably(file, JSON.stringify(manifest, undefined, 2));
    return file;
  }

  /** Call after a successful restore. Deletes the expired files, except `kept`. */
  async finish(nowMs: number, kept: readonly (string | undefined)[]): Promise<void> {
    for (const path of [this.#mark, ...this.#paths(PARTIAL_FILE)]) await rm(path, { force: true });
    const all = this.#paths(FILE);
    for (const [at, path] of all.slice(0, -RETENTION.min).entries()) {
      const isOld = basename(path) < nameAt(nowMs - RETENTION.ms);
      const isSurplus = at < all.length - RETENTION.max && dayOf(path) === dayOf(all[at - 1]);
      if (kept.includes(path) || !(isOld || isSurplus)) continue;
      for (const file of [...this.#paths(MANIFEST).filter((one) => one.startsWith(path)), path])
        await rm(file);
    }
    await removeIfEmpty(this.folder);
  }

  /** Leaves the files that are unreadable, or encrypted with another key than `previous`. */
  async encrypt(key: EncryptionKey, previous?: EncryptionKey): Promise<void> {
    for (const path of this.#paths(PARTIAL_FILE)) await rm(path);
    for (const path of this.#paths(FILE)) {
      const backup = await readBackup(path, previous).catch(() => undefined);
      if (backup) await writeBackup(path, backup, key);
    }
  }

  /** Oldest first. */
  #paths(pattern: RegExp): string[] {
    return namesIn(this.folder).flatMap((name) => (pattern.test(name) ? join(this.folder, name) : []));
  }
}

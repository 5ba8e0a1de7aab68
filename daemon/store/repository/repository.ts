// Stores backup files in a restic repository, and reads them back. It uses no cache, which could hide damage, and
// takes no lock to read, so a restore also works from a full or read-only repository.
import { writeFileSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { VolumeProblem } from '../../../actors/node/ports/volumes.ts';
import { Restic } from '../../../drivers/storage/real-snapshots/restic.ts';
import { outputOf } from '../../../drivers/storage/real-snapshots/tool.ts';
import type { ProgramResult } from '../../../messaging/system/programs.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Transfer } from '../saved-stream.ts';
import { type BackupLabels, backupsIn, type StoredBackup, shortId, tagsOf } from './catalogue.ts';
import type { RepositoryConfig } from './config.ts';

/** Enough for the last line of restic's output. */
const TAIL_LENGTH = 4_096;

export interface Listing {
  /** Newest first. */
  readonly backups: readonly StoredBackup[];
  /** The IDs of the snapshots that could not be read. */
  readonly unreadable: readonly string[];
}

/** Errors of every method: `SETUP` with restic's reason. */
export class BackupRepository {
  private readonly location: string;
  private readonly restic: Restic;
  private readonly step: Transfer['step'];
  private readonly stop = new AbortController();

  constructor(config: RepositoryConfig, { clock, signal, step }: Transfer) {
    this.location = config.repository;
    const signals = signal ? [signal, this.stop.signal] : [this.stop.signal];
    this.restic = new Restic({ ...config, clock, signal: AbortSignal.any(signals) });
    this.step = step;
  }

  async list(): Promise<Listing> {
    const { snapshots, unreadable } = await this.during(`reading ${this.location}`, this.restic.list());
    return { backups: backupsIn(snapshots), unreadable };
  }

  async upload(file: string, labels: BackupLabels): Promise<StoredBackup> {
    const action = `uploading to ${this.location}`;
    const name = basename(file);
    const time = new Date(labels.takenAt).toISOString().replace('T', ' ').replace('Z', '');
    const flags = [
      '--force',
      '--json',
      '--quiet=false',
      '--time',
      time,
      '--tag',
      tagsOf(labels, name).join(),
    ];
    let tail = '';
    const onOutput = (chunk: Buffer) => {
      tail = (tail + chunk).slice(-TAIL_LENGTH);
      const done = [...tail.matchAll(/"percent_done":([^,]+),/g)].at(-1)?.[1];
      if (done) this.step?.update(`${action}: ${Math.floor(Number(done) * 100)}%`);
    };
    const running = this.restic.runWithLock(['backup', ...flags, `./${name}`], {
      cwd: dirname(file),
      onOutput,
    });
    const { exitCode } = await this.during(action, running);
    const id = /"snapshot_id":"(\w+)"/.exec(tail)?.[1];
    // restic creates an empty snapshot if it cannot read the file.
    if (id && exitCode !== 0) await this.during(action, this.restic.forget(id));
    await this.finish(action, running);
    if (!id) throw new TroupeError('SETUP', `${action} failed: restic created no snapshot`);
    return { ...labels, id, name };
  }

  /** Writes the backup to an open file. Errors: also those of that file. */
  async download(backup: StoredBackup, descriptor: number): Promise<void> {
    const action = `downloading backup ${shortId(backup)}`;
    let bytes = 0;
    let failure: unknown;
    const onOutput = (chunk: Buffer) => {
      try {
        if (!failure) writeFileSync(descriptor, chunk);
      } catch (error) {
        failure = error;
        this.stop.abort();
      }
      bytes += chunk.length;
      this.step?.update(`${action}: ${Math.round(bytes / 2 ** 20)} MiB`);
    };
    const running = this.restic.run(['dump', '--no-lock', backup.id, `/${backup.name}`], { onOutput });
    await this.finish(action, running).catch((error: unknown) => {
      failure ??= error;
    });
    if (failure) throw failure;
  }

  /** Deletes the backups and their data, unless `restic check` finds damage. It checks even if there are none. */
  async expire(backups: readonly StoredBackup[]): Promise<void> {
    const damage = await this.during('checking the repository', this.restic.check());
    if (damage) throw new TroupeError('SETUP', `restic check failed: ${damage}`);
    if (backups.length === 0) return;
    for (const { id } of backups) await this.during('deleting old backups', this.restic.forget(id));
    await this.finish('deleting unused data', this.restic.runWithLock(['prune']));
  }

  private async finish(action: string, running: Promise<ProgramResult>): Promise<void> {
    await this.during(
      action,
      running.then((result) => outputOf(action, result)),
    );
  }

  private async during<T>(action: string, work: Promise<T>): Promise<T> {
    this.step?.update(action);
    try {
      return await work;
    } catch (cause) {
      if (!(cause instanceof VolumeProblem)) throw cause;
      const text = cause.message.replace('the Secret as "ca.crt"', 'the configuration as RESTIC_CACERT');
      throw new TroupeError('SETUP', text, { cause });
    }
  }
}

// Keeps logs small: one that has grown large is put aside under a number, the runtime opens a new one, and the oldest
// are removed. What was begun before a crash is finished at the next look: a log that is missing although its container
// runs was put aside and not opened anew. It tells readers when files change their names, and never touches a line.

import { runtimeErrorKind } from '../../ports/runtime.ts';
import { logPathOf } from '../container/config.ts';
import type { ContainerUnit } from '../container/unit.ts';
import type { Roster } from '../pod/roster.ts';
import { logFolderOf } from '../pod/sandbox.ts';
import type { PodWorker } from '../pod/worker.ts';
import type { NodeScope } from '../scope.ts';
import { logPartsOf, partPath, runOfLog } from './log-parts.ts';

/** What a reader of a log has to know of its rotation. */
export interface LogNames {
  /** Changes whenever the log's files change their names; compare it before and after reading. */
  generation(path: string): number;
  /** Resolves when the runtime writes to the file put aside last no more. */
  settled(path: string): Promise<void>;
}

export class LogRotations implements LogNames {
  private readonly generations = new Map<string, number>();
  private readonly settling = new Map<string, Promise<void>>();

  generation(path: string): number {
    return this.generations.get(path) ?? 0;
  }

  async settled(path: string): Promise<void> {
    await this.settling.get(path);
  }

  /** Puts the log aside by `rename`; `reopen` then has the runtime begin a new one. */
  async rotate(path: string, rename: () => Promise<void>, reopen: () => Promise<void>): Promise<void> {
    this.changed(path);
    try {
      await rename();
    } finally {
      this.changed(path);
    }
    const settling = reopen();
    const quiet = settling.catch(() => {});
    this.settling.set(path, quiet);
    try {
      await settling;
    } finally {
      if (this.settling.get(path) === quiet) this.settling.delete(path);
    }
  }

  forget(path: string): void {
    this.generations.delete(path);
  }

  /** Drops what is known of logs in other folders than these pods'. */
  keepBelow(folders: ReadonlySet<string>): void {
    for (const path of this.generations.keys()) {
      const folder = path.split('/').slice(0, -2).join('/');
      if (!folders.has(folder)) this.generations.delete(path);
    }
  }

  private changed(path: string): void {
    this.generations.set(path, this.generation(path) + 1);
  }
}

export class LogRotation {
  private readonly node: NodeScope;
  private readonly roster: Roster;
  private readonly names: LogRotations;
  /** The highest run whose older logs were removed, by the folder of the container's logs. */
  private readonly cleaned = new Map<string, number>();

  constructor(node: NodeScope, roster: Roster, names: LogRotations) {
    this.node = node;
    this.roster = roster;
    this.names = names;
  }

  /** Looks again and again until the agent stops. */
  async run(): Promise<void> {
    const { clock, limits, signal } = this.node;
    while (!signal.aborted) {
      await clock.sleep(limits.logLookMs, signal);
      if (!signal.aborted) await this.look();
    }
  }

  /** Looks at every log once. One that cannot be looked at is looked at again the next time. */
  async look(): Promise<void> {
    for (const worker of this.roster.workers()) {
      for (const unit of worker.containers) {
        try {
          await this.lookAt(worker, unit);
        } catch (error) {
          const fields = { pod: worker.uid, container: unit.name, error: String(error) };
          if (!this.node.signal.aborted)
            this.node.trace.log('warn', 'failed to rotate a container log', fields);
        }
        if (this.node.signal.aborted) return;
      }
    }
    this.forgetGone();
  }

  private async lookAt(worker: PodWorker, unit: ContainerUnit): Promise<void> {
    const { current, last } = unit.state.context;
    if (!current) return;
    const folder = `${logFolderOf(worker.pod)}/${unit.name}`;
    await this.clean(folder, last?.attempt ?? current.attempt);
    if (current.state !== 'running') return;
    const path = `${logFolderOf(worker.pod)}/${logPathOf(unit.name, current.attempt)}`;
    const { files, limits } = this.node;
    const sizeBytes = await files.sizeBytes(path);
    if (sizeBytes !== undefined && sizeBytes <= limits.logFileBytes) return;
    const { numbers, newest, hasNewest } = await logPartsOf(files, path);
    // Without any file it writes none, or has not begun; with older ones alone it writes to the last of those.
    if (numbers.length === 0) return;
    const rename = async () => {
      if (hasNewest) await files.rename(path, `${path}.${newest}`);
    };
    await this.names.rotate(path, rename, () => this.reopen(current.id));
    await this.removeOldest(path);
  }

  /** What the runtime has read already it writes to the old file, for a moment. */
  private async reopen(id: string): Promise<void> {
    const { runtime, clock, limits, signal } = this.node;
    try {
      await runtime.call((one) => one.reopenContainerLog(id));
    } catch (error) {
      // It has exited meanwhile: nobody writes any more.
      if (runtimeErrorKind(error) === 'notFound') return;
      throw error;
    }
    await clock.sleep(limits.logSettleMs, signal);
  }

  private async removeOldest(path: string): Promise<void> {
    const { files, limits } = this.node;
    const parts = await logPartsOf(files, path);
    const aside = parts.numbers.filter((number) => number !== parts.newest);
    const most = Math.max(1, limits.logFiles - 1);
    for (const number of aside.slice(0, -most)) await files.remove(partPath(path, parts, number));
  }

  /** Logs of runs before the last one, whose containers the runtime does not have any more. */
  private async clean(folder: string, oldestKept: number): Promise<void> {
    if ((this.cleaned.get(folder) ?? 0) >= oldestKept) return;
    for (const name of await this.node.files.list(folder)) {
      const run = runOfLog(name);
      if (run === undefined || run >= oldestKept) continue;
      await this.node.files.remove(`${folder}/${name}`);
      this.names.forget(`${folder}/${run}.log`);
    }
    this.cleaned.set(folder, oldestKept);
  }

  private forgetGone(): void {
    const here = new Set([...this.roster.workers()].map(({ pod }) => logFolderOf(pod)));
    for (const folder of this.cleaned.keys()) {
      if (!here.has(folder.slice(0, folder.lastIndexOf('/')))) this.cleaned.delete(folder);
    }
    this.names.keepBelow(here);
  }
}

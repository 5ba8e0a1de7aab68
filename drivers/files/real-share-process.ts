// A child process that makes the file system calls on one share, one at a time. It exists only while the share is in
// use, and is killed if a call takes too long.
import { type ChildProcess, spawn } from 'node:child_process';
import type { MountEntry } from '../../messaging/system/mount-table.ts';
import { HungShare, isAnswering, markHung, SHARE_LIMITS } from './real-shares.ts';

/** Long enough that the steps of a pod's start use the same process. */
const IDLE_MS = 2_000;

/** It kills itself, because a normal exit waits for the blocked thread. */
const PROGRAM = `
process.title = 'troupe-share';
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'));
process.on('message', ({ id, name, args }) =>
  require('node:util').promisify(require('node:fs')[name])(...args).then(
    (value) => process.send({ id, value }),
    ({ code, message }) => process.send({ id, error: { code, message } }),
  ),
);`;

interface Reply {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: { readonly code?: string; readonly message: string };
}

interface PendingCall {
  readonly path: string;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: Error) => void;
}

/** By device. */
const processes = new Map<string, ShareProcess>();

export class ShareProcess {
  private readonly share: MountEntry;
  private readonly child: ChildProcess;
  private readonly pending = new Map<number, PendingCall>();
  private lastId = 0;
  private users = 0;
  private idleTimer: NodeJS.Timeout | undefined;
  private answerTimer: NodeJS.Timeout | undefined;
  private failure: ((path: string) => Error) | undefined;

  /** Keeps the share's process, and so the files that it has open, until `work` ends. Errors: HungShare. */
  static async use<T>(share: MountEntry, path: string, work: (one: ShareProcess) => Promise<T>): Promise<T> {
    if (!processes.has(share.device) && !(await isAnswering(share, path))) throw new HungShare(share, path);
    const one = processes.get(share.device) ?? new ShareProcess(share);
    processes.set(share.device, one);
    clearTimeout(one.idleTimer);
    one.users += 1;
    try {
      return await work(one);
    } finally {
      one.users -= 1;
      if (one.users === 0) one.idleTimer = setTimeout(() => one.stop('it was idle'), IDLE_MS).unref();
    }
  }

  private constructor(share: MountEntry) {
    this.share = share;
    this.child = spawn(process.execPath, ['-e', PROGRAM], {
      cwd: '/',
      env: { ...process.env, NODE_OPTIONS: '', NODE_EXTRA_CA_CERTS: '', UV_THREADPOOL_SIZE: '1' },
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      serialization: 'advanced',
    });
    this.child.on('error', ({ message }) => this.stop(message));
    this.child.on('exit', () => this.stop('the process that accesses it has exited'));
    this.child.on('message', (reply: Reply) => this.settle(reply));
    this.child.unref();
    this.child.channel?.unref();
  }

  get pid(): number | undefined {
    return this.child.pid;
  }

  /** Calls a function of `node:fs`. `path` is for error messages. Errors: HungShare, and those of the function. */
  call(path: string, name: string, args: readonly unknown[]): Promise<unknown> {
    if (this.failure) return Promise.reject(this.failure(path));
    return new Promise((resolve, reject) => {
      this.lastId += 1;
      this.pending.set(this.lastId, { path, resolve, reject });
      if (this.pending.size === 1) this.awaitAnswer();
      if (this.child.connected) this.child.send({ id: this.lastId, name, args });
    });
  }

  private settle({ id, value, error }: Reply): void {
    const call = this.pending.get(id);
    this.pending.delete(id);
    this.awaitAnswer();
    if (error) call?.reject(Object.assign(new Error(error.message), error));
    else call?.resolve(value);
  }

  /** The time counts from the last answer, so a long queue is not taken for a hung share. */
  private awaitAnswer(): void {
    clearTimeout(this.answerTimer);
    if (this.pending.size === 0) return;
    this.answerTimer = setTimeout(() => {
      markHung(this.share, new Promise((exited) => this.child.once('exit', exited)));
      this.fail((path) => new HungShare(this.share, path));
    }, SHARE_LIMITS.answerMs);
  }

  private stop(reason: string): void {
    this.fail((path) => new Error(`cannot access ${path}: ${reason}`));
  }

  private fail(failure: (path: string) => Error): void {
    if (this.failure) return;
    this.failure = failure;
    processes.delete(this.share.device);
    clearTimeout(this.answerTimer);
    if (this.pid !== undefined) this.child.kill('SIGKILL');
    for (const { path, reject } of this.pending.values()) reject(failure(path));
    this.pending.clear();
  }
}

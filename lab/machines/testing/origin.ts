// An origin is the network namespace of a node or pod, in which forwarded connections start. Its dialer process joins
// only that namespace, so no fault stops the process, and every rule for the namespace's traffic applies.
import { type ChildProcess, spawn } from 'node:child_process';
import { readFileSync, readlinkSync } from 'node:fs';
import type { Socket } from 'node:net';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import { packageFile } from '../../../messaging/system/package-files.ts';
import { commandLine, systemPath } from '../../../messaging/system/processes.ts';
import { initPidOf, processesOf } from '../power.ts';
import type { Address } from './destinations.ts';

export class Origin {
  readonly #path: string;
  readonly #namespace: string | undefined;
  readonly #dialer: ChildProcess;
  readonly #pending = new Map<number, (socket?: Socket) => void>();
  readonly #closing = sharedAbortController();
  #lastId = 0;

  /** Undefined if the machine in `directory` is off, or does not run the pod's sandbox. */
  static open(directory: string, podUid?: string): Origin | undefined {
    const isSandbox = (pid: number) =>
      commandLine(pid)[0] === '/pause' &&
      unlessExited(() => readFileSync(`/proc/${pid}/cgroup`, 'utf8'))?.includes(`/pod${podUid}/`);
    const pid = podUid === undefined ? initPidOf(directory) : processesOf(directory).find(isSandbox);
    return pid === undefined ? undefined : new Origin(`/proc/${pid}/ns/net`);
  }

  private constructor(path: string) {
    this.#path = path;
    this.#namespace = unlessExited(() => readlinkSync(path));
    const script = packageFile('lab/machines/testing/dialer.mjs');
    this.#dialer = spawn('nsenter', [`--net=${path}`, '--', process.execPath, script], {
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      env: { PATH: systemPath() },
    });
    this.#dialer.on('error', () => this.close()).on('exit', () => this.close());
    this.#dialer.on('message', ({ id }: { id: number }, handle) => {
      const socket = (handle ?? undefined) as Socket | undefined;
      const deliver = this.#pending.get(id);
      if (deliver) deliver(socket);
      else socket?.destroy();
    });
  }

  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  /** False after a power cut or the end of the pod's sandbox. What starts in their place has another namespace. */
  get exists(): boolean {
    const namespace = unlessExited(() => readlinkSync(this.#path));
    return !this.closed.aborted && namespace !== undefined && namespace === this.#namespace;
  }

  /** Resolves to undefined if the attempt fails or is aborted. Without an answer, it waits as long as the kernel. */
  connect({ host, port }: Address, signal: AbortSignal, localAddress?: string): Promise<Socket | undefined> {
    if (signal.aborted || this.closed.aborted) return Promise.resolve(undefined);
    const id = ++this.#lastId;
    const cancel = (): void => void this.#dialer.send({ id }, () => {});
    signal.addEventListener('abort', cancel);
    this.#dialer.send({ id, address: { host, port, localAddress } }, () => {});
    return new Promise<Socket | undefined>((resolve) => this.#pending.set(id, resolve)).finally(() => {
      this.#pending.delete(id);
      signal.removeEventListener('abort', cancel);
    });
  }

  close(): void {
    this.#closing.abort();
    if (this.#dialer.pid) this.#dialer.kill('SIGKILL');
    for (const deliver of this.#pending.values()) deliver();
  }
}

function unlessExited(read: () => string): string | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

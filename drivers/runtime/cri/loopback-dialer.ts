// Connects to a port on a pod's loopback with a socket of this process. containerd's port forwarding never passes on a
// half-close, and drops the connection a second after it. Node.js cannot enter a network namespace, so a helper process
// in the pod's opens the socket and hands it over.
import { type ChildProcess, spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import type { Clock, Timer } from '../../../messaging/ports.ts';
import { systemPath } from '../../../messaging/system/processes.ts';
import { readOrEmpty } from './container-processes.ts';

/** Each needs the memory of a Node.js process. */
const MAX_HELPERS = 8;
const IDLE_MS = 10_000;
/** Includes the start of the helper on a busy computer. */
const DIAL_MS = 10_000;

/** The socket is paused, or the helper would read the server's greeting. It exits when its parent does. */
const HELPER = `process.on('message', async ({ id, port }) => {
  for (const host of ['127.0.0.1', '::1']) {
    const socket = new (require('node:net').Socket)().pause();
    const isOpen = await new Promise((resolve) => {
      socket.on('error', () => resolve(false)).connect(port, host, () => resolve(true));
    });
    if (isOpen) return process.send({ id }, socket);
  }
  process.send({ id });
}).on('disconnect', () => process.exit());`;

interface Helper {
  readonly child: ChildProcess;
  /** By the number of the request. */
  readonly pending: Map<number, (socket?: Socket) => void>;
  idle?: Timer;
}

export class LoopbackDialer {
  private readonly clock: Clock;
  /** By sandbox ID, the least recently used first. */
  private readonly helpers = new Map<string, Helper>();
  private readonly dials = new Set<Promise<unknown>>();
  private count = 0;

  constructor(clock: Clock, signal: AbortSignal) {
    this.clock = clock;
    signal.addEventListener('abort', () => {
      for (const [sandboxId, helper] of this.helpers) this.end(sandboxId, helper);
    });
  }

  /**
   * Undefined if the port refuses, or if `findPid` does not give the sandbox's process here, as in another PID
   * namespace. It is called only if the sandbox has no helper.
   */
  async dial(
    sandboxId: string,
    port: number,
    findPid: () => Promise<number | undefined>,
  ): Promise<Socket | undefined> {
    let pid = 0;
    if (!this.helpers.has(sandboxId)) {
      pid = (await findPid()) ?? 0;
      if (!readOrEmpty(`/proc/${pid}/cgroup`).includes(sandboxId)) return undefined;
      while (!this.helpers.has(sandboxId) && !this.makeRoom()) await Promise.race(this.dials);
    }
    const helper = this.helpers.get(sandboxId) ?? this.start(sandboxId, pid);
    this.helpers.delete(sandboxId);
    this.helpers.set(sandboxId, helper);
    const dialed = this.ask(sandboxId, helper, port).finally(() => this.dials.delete(dialed));
    this.dials.add(dialed);
    return dialed;
  }

  private ask(sandboxId: string, helper: Helper, port: number): Promise<Socket | undefined> {
    const id = ++this.count;
    helper.idle?.cancel();
    return new Promise((resolve) => {
      const answer = (socket?: Socket) => {
        timer.cancel();
        helper.pending.delete(id);
        if (helper.pending.size === 0)
          helper.idle = this.clock.after(IDLE_MS, () => this.end(sandboxId, helper));
        resolve(socket);
      };
      const timer = this.clock.after(DIAL_MS, answer);
      helper.pending.set(id, answer);
      if (helper.child.connected) helper.child.send({ id, port });
    });
  }

  /** False if all helpers are in use. */
  private makeRoom(): boolean {
    if (this.helpers.size < MAX_HELPERS) return true;
    const idle = [...this.helpers].find(([, { pending }]) => pending.size === 0);
    if (idle) this.end(...idle);
    return idle !== undefined;
  }

  private start(sandboxId: string, pid: number): Helper {
    const child = spawn('nsenter', ['-t', String(pid), '-n', process.execPath, '-e', HELPER], {
      env: { PATH: systemPath() },
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    });
    const helper: Helper = { child, pending: new Map() };
    const end = () => this.end(sandboxId, helper);
    child.on('error', end).on('exit', end);
    child.on('message', ({ id }: { id: number }, socket?: Socket) => {
      socket?.setNoDelay().on('error', () => {});
      if (socket) socket.allowHalfOpen = true;
      (helper.pending.get(id) ?? (() => socket?.destroy()))(socket);
    });
    return helper;
  }

  /** The sockets that it has handed over stay open. */
  private end(sandboxId: string, helper: Helper): void {
    if (this.helpers.get(sandboxId) === helper) this.helpers.delete(sandboxId);
    for (const answer of helper.pending.values()) answer();
    helper.idle?.cancel();
    helper.child.kill();
  }
}

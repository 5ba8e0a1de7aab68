// Starts the lease server of a run, and requests faults from it.
import { type ChildProcess, spawn } from 'node:child_process';
import { programPath } from '../../../daemon/supervision/roles.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { machinesOf } from '../leased-faults.ts';
import type { LabPlan } from '../plan.ts';
import type { LaterPod } from './later-pods.ts';
import type { LeaseReply, LeaseRequest } from './lease-server.ts';
import type { LeaseEffect, MachineFault } from './leases.ts';

/** The runner normally releases a lease before it expires. */
const GRACE_MS = 5_000;

export interface Lease {
  /** Ends the faults. Idempotent. */
  (): Promise<void>;
  /** Whether they have had a hit so far. It also answers after their end. */
  hasHit(): Promise<boolean>;
}

export class LeaseClient implements AsyncDisposable {
  readonly active = new Set<MachineFault>();
  readonly #server: ChildProcess;
  readonly #pending = new Map<number, (reply: LeaseReply) => void>();
  readonly #listening: Promise<unknown>;
  readonly #exit: Promise<number | null>;
  readonly #failureMessage: string;
  #lastId = 0;

  /** A temporary lab is removed when this client is disposed or its process dies. */
  constructor({ name, directory }: LabPlan, isTemporary: boolean) {
    const labFlags = ['--name', name, '--directory', directory];
    const args = [programPath(), 'lab', 'serve-leases', isTemporary ? 'remove' : 'heal', ...labFlags];
    // In its own session, the server does not get the signals of the runner's process group.
    this.#server = spawn(process.execPath, args, {
      detached: true,
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    const command = `troupe lab ${isTemporary ? 'down' : 'heal'} ${labFlags.join(' ')}`;
    this.#failureMessage = `the lease server failed: run ${command}`;
    this.#exit = new Promise((resolve) => this.#server.on('exit', resolve).on('error', () => resolve(null)));
    this.#server.on('message', (reply: LeaseReply) => this.#pending.get(reply.id)?.(reply));
    this.#listening = this.#reply(0);
  }

  /**
   * Injects all of the faults or none. With an infinite duration, they last until their lease or this client ends.
   * `report` is called after the injection and after the healing.
   * `follow` names the pods that join a traffic fault, until the function that it returns is called.
   */
  async acquire(
    faults: readonly MachineFault[],
    durationMs: number,
    report: (effect: LeaseEffect) => void = () => {},
    follow?: (add: (pod: LaterPod) => void) => () => void,
  ): Promise<Lease> {
    const lease = ++this.#lastId;
    const ttlMs = Number.isFinite(durationMs) ? durationMs + GRACE_MS : undefined;
    const unfollow = follow?.((pod) => void this.#send({ type: 'add-pod', id: ++this.#lastId, lease, pod }));
    const forget = (): void => {
      for (const fault of faults) this.active.delete(fault);
    };
    for (const fault of faults) this.active.add(fault);
    try {
      report(await this.#request({ type: 'acquire', id: lease, faults, ttlMs }));
    } catch (error) {
      unfollow?.();
      forget();
      throw error;
    }
    let hasHit = false;
    const ask = async (type: 'release' | 'has-hit'): Promise<LeaseEffect> => {
      const effect = await this.#request({ type, id: ++this.#lastId, lease });
      hasHit ||= effect.hasHit;
      return effect;
    };
    const release = async (): Promise<void> => {
      unfollow?.();
      report(await ask('release'));
      forget();
    };
    return Object.assign(release, { hasHit: async () => hasHit || (await ask('has-hit')).hasHit });
  }

  has(machine: string, ...types: MachineFault['type'][]): boolean {
    return [...this.active].some(
      (fault) => types.includes(fault.type) && machinesOf(fault).includes(machine),
    );
  }

  isPodPaused(uid: string): boolean {
    return [...this.active].some((fault) => fault.type === 'pod-pause' && fault.uid === uid);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#server.connected) this.#server.disconnect();
    if ((await this.#exit) !== 0) throw new TroupeError('SETUP', this.#failureMessage);
  }

  async #send(request: LeaseRequest): Promise<void> {
    await this.#listening;
    this.#server.send(request, () => {});
  }

  async #request(request: LeaseRequest): Promise<LeaseEffect> {
    await this.#send(request);
    const { error, hits = [], gaps = [], warnings = [], hasHit = false } = await this.#reply(request.id);
    if (error !== undefined) throw new TroupeError('SETUP', error);
    return { hits, gaps, warnings, hasHit };
  }

  #reply(id: number): Promise<LeaseReply> {
    const reply = new Promise<LeaseReply>((resolve) => this.#pending.set(id, resolve));
    const failure = this.#exit.then(() => ({ id, error: this.#failureMessage }));
    return Promise.race([reply, failure]).finally(() => this.#pending.delete(id));
  }
}

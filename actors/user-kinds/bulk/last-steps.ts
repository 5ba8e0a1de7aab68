// Tells whether a step may have sent requests that the stored progress of a BulkOperation does not show.
//
// A step stores nothing until it ends, so a batch looks the same before its step and after an interrupted one. Only the
// holder of the shard's lease starts steps. So if the stored progress is the result of this host's last step, and the
// lease has not been written since that step began, no later step has started. In any other case one may have.
import type { ActorId } from '../../../messaging/identity.ts';
import type { Timer } from '../../../messaging/ports.ts';
import { sameJson } from '../../../schemas/json.ts';
import { readModel, type SourceHost } from '../../resources/index.ts';
import type { Runtime } from '../../runtime/index.ts';
import type { Progress } from './machine.ts';

/** A result that no step has followed for this long belongs to an operation that has moved, or is deleted. */
const UNUSED_MS = 60_000;

type LeaseHost = SourceHost & Pick<Runtime, 'leaseRevision'>;

interface LastStep {
  readonly result: Progress;
  readonly leaseRevision: number | undefined;
  readonly timer: Timer;
}

class LastSteps {
  private readonly host: LeaseHost;
  private readonly byUid = new Map<string, LastStep>();
  private isStopped = false;

  constructor(host: LeaseHost) {
    this.host = host;
  }

  stop(): void {
    this.isStopped = true;
    for (const uid of this.byUid.keys()) this.drop(uid);
  }

  mayBeInterrupted(id: ActorId, uid: string, stored: Progress): boolean {
    const last = this.byUid.get(uid);
    return !last || last.leaseRevision !== this.host.leaseRevision(id) || !sameJson(last.result, stored);
  }

  /** Call it before a step sends anything, and pass the step's result to the function that it returns. */
  begin(id: ActorId, uid: string): (result: Progress) => void {
    const leaseRevision = this.host.leaseRevision(id);
    this.drop(uid);
    return (result) => {
      this.drop(uid);
      // The timer would keep a process alive after its host has stopped.
      if (this.isStopped) return;
      const timer = this.host.world.clock.after(UNUSED_MS, () => this.drop(uid));
      this.byUid.set(uid, { result, leaseRevision, timer });
    };
  }

  drop(uid: string): void {
    this.byUid.get(uid)?.timer.cancel();
    this.byUid.delete(uid);
  }
}

export const lastSteps = readModel((host) => new LastSteps(host as LeaseHost));

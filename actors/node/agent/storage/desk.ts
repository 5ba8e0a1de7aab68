// Handles requests to provision, expand, snapshot and delete volumes on this machine. A slow operation continues in the
// background and is reported as in progress; a repeated request gets its result. A volume that a pod uses is never
// deleted.
import type { Clock, Timer } from '../../../../messaging/ports.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { VolumeProblem } from '../../ports/volumes.ts';
import {
  readExpand,
  readMeasure,
  readProvision,
  readSnapshot,
  readUnprovision,
  readUnsnapshot,
} from '../api/events.ts';
import type { AgentLimits } from '../limits.ts';
import type { Attachments } from './attachments.ts';

export interface StorageDeskOptions {
  readonly storage: Attachments;
  readonly clock: Clock;
  readonly limits: Pick<AgentLimits, 'storageAnswerMs' | 'storageOrders'>;
}

const UNDER_WAY = { done: false };

export class StorageDesk {
  private readonly options: StorageDeskOptions;
  /** Operations whose result has not been returned yet, by verb and name. */
  private readonly begun = new Map<string, Promise<object>>();

  constructor(options: StorageDeskOptions) {
    this.options = options;
  }

  /**
   * Returns undefined if the verb is not a storage verb. Errors: REFUSED with a message for users, INVALID, UNSERVED,
   * and the storage driver's errors.
   */
  answer(verb: string, body: unknown): Promise<object> | undefined {
    const { storage } = this.options;
    const { machine } = storage;
    switch (verb) {
      case 'provision': {
        const order = readProvision(body);
        return this.within(`provision ${order.name}`, () => machine.provision(order));
      }
      case 'unprovision': {
        const order = readUnprovision(body);
        return this.within(`unprovision ${order.name}`, async () => {
          const [user] = storage.usersOf(order.name);
          if (user) throw new VolumeProblem(`volume is still in use by pod ${user.namespace}/${user.name}`);
          await machine.unprovision(order);
          return { done: true };
        });
      }
      case 'expand': {
        const order = readExpand(body);
        return this.within(`expand ${order.name} ${order.sizeBytes}`, () => storage.expand(order));
      }
      case 'snapshot': {
        const order = readSnapshot(body);
        return this.within(`snapshot ${order.name}`, () => machine.snapshot(order));
      }
      case 'unsnapshot': {
        const order = readUnsnapshot(body);
        return this.within(`unsnapshot ${order.name}`, async () => {
          await machine.unsnapshot(order);
          return { done: true };
        });
      }
      case 'measure':
        return storage.measure(readMeasure(body).name);
      default:
        return undefined;
    }
  }

  private async within(what: string, work: () => Promise<object>): Promise<object> {
    const { clock, limits } = this.options;
    const before = this.begun.get(what);
    if (!before && this.begun.size >= limits.storageOrders) {
      throw new TroupeError(
        'TOO_MANY_REQUESTS',
        `${this.begun.size} volume operations are already in progress on this node`,
      );
    }
    const done = before ?? work().catch(refused);
    this.begun.set(what, done);
    let timer: Timer | undefined;
    const late = new Promise<object>((resolve) => {
      timer = clock.after(limits.storageAnswerMs, () => resolve(UNDER_WAY));
    });
    let isHeard = true;
    try {
      const answer = await Promise.race([done, late]);
      isHeard = answer !== UNDER_WAY;
      return answer;
    } finally {
      timer?.cancel();
      if (isHeard) this.begun.delete(what);
    }
  }
}

function refused(error: unknown): never {
  if (error instanceof VolumeProblem) throw new TroupeError('REFUSED', error.message, { cause: error });
  throw error;
}

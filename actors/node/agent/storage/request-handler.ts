// Handles requests to provision, expand, snapshot and delete volumes on this computer. A slow operation continues in
// the background and is reported as in progress; a repeated request gets its result. A volume that a pod uses is never
// deleted. An operation counts as slow after `storageReplyMs`, and at most `maxStorageOperations` run concurrently.
import type { Timer } from '../../../../messaging/ports.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { InternalStorage } from '../../ports/storage.ts';
import { VolumeProblem } from '../../ports/volumes.ts';
import {
  readCheck,
  readExpand,
  readMeasure,
  readProvision,
  readSnapshot,
  readUnprovision,
  readUnsnapshot,
} from '../api/events.ts';
import type { NodeScope } from '../scope.ts';
import { SnapshotTaker } from './snapshot-taker.ts';

const IN_PROGRESS = { done: false };

export class StorageRequestHandler {
  private readonly node: NodeScope;
  private readonly snapshots: SnapshotTaker;
  /** Operations whose result has not been returned yet, by verb and name. */
  private readonly operations = new Map<string, Promise<object>>();
  private readonly finished = new WeakSet<Promise<object>>();

  constructor(node: NodeScope) {
    this.node = node;
    this.snapshots = new SnapshotTaker(node);
  }

  /**
   * Returns undefined if the verb is not a storage verb. Errors: REFUSED with a message for users, INVALID, UNSERVED,
   * and the storage driver's errors.
   */
  handle(verb: string, body: unknown): Promise<object> | undefined {
    const { storage } = this.node;
    const { driver } = storage;
    switch (verb) {
      case 'provision': {
        const request = readProvision(body);
        return this.runOperation(`provision ${request.name}`, () => driver.provision(request));
      }
      case 'unprovision': {
        const request = readUnprovision(body);
        return this.runOperation(`unprovision ${request.name}`, async () => {
          const [user] = storage.usersOf(request.name);
          if (user) throw new VolumeProblem(`volume is still in use by pod ${user.namespace}/${user.name}`);
          await driver.unprovision(request);
          return { done: true };
        });
      }
      case 'expand': {
        const request = readExpand(body);
        return this.runOperation(`expand ${request.name} ${request.sizeBytes}`, () =>
          storage.expand(request),
        );
      }
      case 'snapshot': {
        const request = readSnapshot(body);
        const take = () => this.runOperation(`snapshot ${request.name}`, () => this.snapshots.take(request));
        if (!request.verifies) return take();
        // The operation may have begun before the damage was known. Another one only reads its snapshot back.
        return take().then((answer) => (answer === IN_PROGRESS || 'isVerified' in answer ? answer : take()));
      }
      case 'unsnapshot': {
        const request = readUnsnapshot(body);
        return this.runOperation(`unsnapshot ${request.name}`, async () => {
          await driver.unsnapshot(request);
          return { done: true };
        });
      }
      case 'checkrepository': {
        const request = readCheck(body);
        return this.runOperation(`check ${request.name} ${request.repository}`, async () => {
          if (!driver.checkRepository) throw new VolumeProblem('this node cannot check a repository');
          return { done: true, damage: await driver.checkRepository(request) };
        });
      }
      case 'measure': {
        const { name, localPath } = readMeasure(body);
        return this.measure(name, localPath);
      }
      default:
        return undefined;
    }
  }

  private async measure(name: string, localPath: string | undefined): Promise<object> {
    const { storage } = this.node;
    const driver: InternalStorage = storage.driver;
    const isMissing =
      localPath && (await (driver.isMissingAsync?.(localPath) ?? driver.isMissing?.(localPath)));
    return isMissing ? { isMissing } : storage.measure(name);
  }

  /** Operations are idempotent, so a caller that still wants the result gets it from another run. */
  private dropOldestResult(): boolean {
    for (const [key, done] of this.operations)
      if (this.finished.has(done)) return this.operations.delete(key);
    return false;
  }

  private async runOperation(key: string, work: () => Promise<object>): Promise<object> {
    const { clock, limits } = this.node;
    const before = this.operations.get(key);
    if (!before && this.operations.size >= limits.maxStorageOperations && !this.dropOldestResult()) {
      throw new TroupeError(
        'TOO_MANY_REQUESTS',
        `${this.operations.size} volume operations are already in progress on this node`,
      );
    }
    const done = before ?? work().catch(rethrowAsRefused);
    this.operations.set(key, done);
    if (!before) void Promise.allSettled([done]).then(() => this.finished.add(done));
    let timer: Timer | undefined;
    const timeout = new Promise<object>((resolve) => {
      timer = clock.after(limits.storageReplyMs, () => resolve(IN_PROGRESS));
    });
    let isFinished = true;
    try {
      const result = await Promise.race([done, timeout]);
      isFinished = result !== IN_PROGRESS;
      return result;
    } finally {
      timer?.cancel();
      if (isFinished) this.operations.delete(key);
    }
  }
}

function rethrowAsRefused(error: unknown): never {
  if (error instanceof VolumeProblem) throw new TroupeError('REFUSED', error.message, { cause: error });
  throw error;
}

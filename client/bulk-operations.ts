// Starts, follows and cancels BulkOperations, for the library and the command.

import type { ActorId } from '../messaging/identity.ts';
import { exponential, poll } from '../messaging/retry.ts';
import {
  type BulkCounts,
  type BulkOperation,
  type BulkOperationSpec,
  bulkOperationKind,
  NO_COUNTS,
} from '../schemas/bulk-operation.ts';
import { retryWarnings } from '../schemas/custom/failure-text.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import { sameJson } from '../schemas/json.ts';
import { callApi, type Requester } from './request.ts';

/** The state of a bulk operation. */
export interface BulkProgress extends BulkCounts {
  /** The name of its BulkOperation. */
  readonly name: string;
  /** It ends as `Failed` if it failed for any actor, or could not go on. */
  readonly phase: 'Selecting' | 'Running' | 'Succeeded' | 'Failed' | 'Cancelled';
  /** Why it waits, or why it could not go on. */
  readonly message?: string;
}

export interface FollowOptions {
  /** Called when the operation's state has changed, at most about twice a second. Default: none. */
  readonly onProgress?: (progress: BulkProgress) => void;
  /** Aborting it cancels the operation. The call then resolves with the phase `Cancelled`. Default: none. */
  readonly signal?: AbortSignal;
}

const POLL_DELAY = exponential(20, 500);
/** The fields that may differ when a call with the same name is repeated. */
const UNCOMPARED = { rate: undefined, cancelled: undefined, username: undefined, groups: undefined };

export function bulkOperationId(namespace: string, name: string): ActorId {
  return { plural: bulkOperationKind.plural, namespace, name };
}

/** An operation that exists with the same spec is not started again. Errors: those of `create`. */
export async function startOperation(
  requester: Requester,
  id: ActorId,
  spec: BulkOperationSpec,
): Promise<void> {
  const { apiVersion, kind } = bulkOperationKind;
  const body = { apiVersion, kind, metadata: { name: id.name }, spec };
  try {
    await callApi(requester, { verb: 'create', id, body, options: { fieldValidation: 'Strict' } });
  } catch (error) {
    if (!hasCode(error, 'ALREADY_EXISTS')) throw error;
    const stored = await getOperation(requester, id);
    const compared = (one: BulkOperationSpec) =>
      JSON.parse(JSON.stringify({ ...one, ...UNCOMPARED, body: one.body && JSON.parse(one.body) }));
    if (sameJson(compared(stored.spec!), compared(spec))) return;
    const what = `${stored.spec!.dryRun ? 'dry run' : 'operation'} that differs from this one`;
    const text = `the name "${id.name}" belongs to an earlier ${what}: choose another name`;
    throw new TroupeError('ALREADY_EXISTS', text, { details: error.details });
  }
}

/** Errors: `NOT_FOUND`. */
export async function getOperation(requester: Requester, id: ActorId): Promise<BulkOperation> {
  return (await callApi(requester, { verb: 'get', id })).value as BulkOperation;
}

/** Errors: `NOT_FOUND`. */
export async function cancelOperation(requester: Requester, id: ActorId): Promise<void> {
  await callApi(requester, { verb: 'patch', id, body: { spec: { cancelled: true } } });
}

/**
 * Resolves when the operation has ended. It polls, since only a client's requests and pauses move virtual time. Errors:
 * `NOT_FOUND` if it is deleted; `UNAVAILABLE` or `TIMEOUT` during an outage, after which it goes on.
 */
export async function followOperation(
  requester: Requester,
  id: ActorId,
  { onProgress, signal }: FollowOptions,
): Promise<BulkProgress> {
  let last: BulkProgress | undefined;
  const read = async () => {
    const { spec, status } = await getOperation(requester, id);
    if (signal?.aborted && !spec!.cancelled && !status?.completionTime) await cancelOperation(requester, id);
    return status ?? {};
  };
  const ended = await poll({ clock: requester.clock, delayMs: POLL_DELAY }, undefined, async () => {
    const { completionTime, ...status } = await read().catch((error: unknown) => {
      if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error;
      const text = `bulk operation "${id.name}" goes on, but cannot be followed: ${error.message}`;
      throw new TroupeError(error.code, text, { cause: error });
    });
    const progress: BulkProgress = { name: id.name, phase: 'Selecting', ...NO_COUNTS, ...status };
    if (!completionTime && progress.message !== undefined && progress.message !== last?.message)
      requester.onWarning(`bulk operation "${id.name}" waits: ${progress.message}`);
    if (!sameJson(progress, last)) onProgress?.(progress);
    last = progress;
    return completionTime !== undefined && progress;
  });
  for (const text of retryWarnings(last!)) requester.onWarning(text);
  return ended as BulkProgress;
}

// Applies an operator's request to an actor of a user's kind, on the host of the cluster that has received it.
//
// The host writes the record itself, so the request needs no replica of the service, and works for an actor whose
// machine or mailbox is the problem. The compare-and-set makes that safe: a replica whose activation has missed the
// write loses its next commit, and loads the record again. An owner that may not follow the kind is told of the write.

import { type ActorEdit, checkedEdit, type Operation } from '../../../messaging/actor-operations.ts';
import { asTroupeError, HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import type { Entry } from '../../../messaging/ports.ts';
import { onCodes, retry } from '../../../messaging/retry.ts';
import { mayHaveDuplicates } from '../../../messaging/session.ts';
import { usernameOf } from '../../../messaging/user-header.ts';
import { checkedOptions, isDryRun } from '../../../messaging/verb-options.ts';
import { hasCode, orElse, TroupeError } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/json.ts';
import { asServed, type Kind } from '../../../schemas/kind.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import { timestamp } from '../../../schemas/time.ts';
import { outboxOf, PartlyApplied, partlyAppliedIn, READ, runningCallOf } from '../../machines/index.ts';
import {
  type ActorMessage,
  type ActorRecord,
  type ActorResponse,
  commitFailedError,
  type LoadedRecord,
  OUTSIDE_WRITE,
  OutsideWriter,
  objectRevisionOf,
  recordIn,
  removePagesOf,
  senderOf,
  throwNoLeader,
  withInputs,
} from '../../runtime/index.ts';
import { presentRecord } from '../definition/stored-objects.ts';
import { checkHosted } from '../registry/hosted-kinds.ts';
import type { ResourceHost } from '../registry/registry.ts';
import { resultHeaders } from '../verbs/result-headers.ts';
import { CHECK_EDIT, type EditPreview, YIELD } from './actor-control.ts';
import { checkStored } from './condition.ts';
import { edited, hasHandlers, paused, resumed } from './operated-record.ts';

/** How long a request waits for the actor's owner, which it can do without. */
const OWNER_MS = 1_000;

export interface OperationRequest {
  readonly operation: Operation;
  readonly kind: Kind;
  readonly id: ActorId;
  readonly body: unknown;
  /** Its event names the operation in history. */
  readonly message: Omit<ActorMessage, 'answer'>;
}

type CheckedEdit = EditPreview & { readonly warnings: readonly string[] };

/** Errors: `BAD_REQUEST`, `NOT_FOUND`, `CONFLICT`, `INVALID`, and those of the store. */
export async function operate(host: ResourceHost, request: OperationRequest): Promise<ActorResponse> {
  const { operation, id, body } = request;
  const edit = operation === 'edit' ? checkedEdit(body) : checkedOptions(operation, body);
  const isChange = (edit.state ?? edit.context) !== undefined;
  let checked: CheckedEdit = isChange ? await checkEdit(host, request, edit) : { warnings: [] };
  let lacksStatus = false;
  const { world, router, view } = host;
  const work = new PartlyApplied(
    { world, router, stopped: view.stopped, nextId: () => host.nextId() },
    (error) => warnOfLoss(host, id, error),
  );
  const policy = { maxAttempts: host.limits.commitAttempts, retryIf: onCodes('STALE_REVISION') };
  try {
    return await retry(policy, undefined, async (attempt) => {
      // A busy actor commits again before a read and a write of this host are done.
      if (attempt > 0) await askOwner(host, request, { type: YIELD }).catch(() => {});
      const entry = await host.bucket.get(keyOf(id), { confirmed: true }).catch(throwNoLeader);
      if (operation === 'forcedelete') return remove(host, request, entry, work);
      lacksStatus = checked.revision !== undefined && checked.revision !== entry?.revision;
      // A paused actor computes no status until it is resumed.
      if (lacksStatus && entry && recordIn(entry)?.actor.isPaused)
        checked = await checkEdit(host, request, edit);
      return update(host, request, entry, edit, checked);
    });
  } catch (error) {
    throw hasCode(error, 'STALE_REVISION') ? commitFailedError(keyOf(id), error) : error;
  } finally {
    work.end();
    if (host.view.isSelective) await askOwner(host, request, OUTSIDE_WRITE).catch(() => {});
    // The owner completes the edit before it answers, so that a list after the reply shows it.
    if (lacksStatus)
      await host.router.ask(id, { type: READ }, { from: 'api', withinMs: OWNER_MS }).catch(() => {});
  }
}

export function askOwner(
  { router, world, subjects, name }: ResourceHost,
  request: OperationRequest,
  event: object,
) {
  return router.ask(request.id, event, {
    from: `host/${name}`,
    withinMs: OWNER_MS,
    onNoResponders: () => checkHosted(world.bus, subjects, request.kind),
  });
}

/** Only a replica has the machine. Resolves to a warning if none could check the edit. Errors: `INVALID`. */
async function checkEdit(
  host: ResourceHost,
  request: OperationRequest,
  edit: ActorEdit,
): Promise<CheckedEdit> {
  try {
    const { value } = await askOwner(host, request, {
      type: CHECK_EDIT,
      edit: { ...edit, revision: undefined },
    });
    return { ...(value as EditPreview), warnings: [] };
  } catch (error) {
    if (hasCode(error, 'INVALID')) throw error;
    const why = hasCode(error, 'NO_HOST') ? 'no replica is running' : asTroupeError(error).message;
    return { warnings: [`the edit was not checked against the machine: ${why}`] };
  }
}

async function update(
  host: ResourceHost,
  request: OperationRequest,
  entry: Entry | undefined,
  edit: ActorEdit,
  { warnings, status, revision }: CheckedEdit,
): Promise<ActorResponse> {
  const { operation, id, message } = request;
  const writer = new OutsideWriter(host, keyOf(id), entry, message);
  const before = entry && recordIn(entry);
  if (!before) throw notFound(id);
  const stored = { record: before, revision: entry.revision };
  const outcome = (current: LoadedRecord, result: 'configured' | 'unchanged') => ({
    value: shown(request, current),
    headers: resultHeaders({
      result,
      warnings: [
        ...warnings,
        ...(edit.context && result === 'unchanged' ? ['the patch changes nothing'] : []),
        ...(operation === 'edit' && result === 'configured' ? handlerWarnings(current.record) : []),
      ],
    }),
  });
  if (writer.isDuplicate()) {
    await writer.checkRepeat();
    const { applied, outcomes } = before.actor;
    return outcome(
      stored,
      applied === message.id && outcomes?.current?.isOutcomeOnly ? 'unchanged' : 'configured',
    );
  }
  checkStored(request.kind, message, entry);
  const user = usernameOf(message);
  const after =
    operation === 'edit'
      ? edited(stored, edit)
      : operation === 'pause'
        ? paused(before, timestamp(host.world.clock.now()), user)
        : resumed(before);
  if (operation === 'edit') checkHasMadeNoCall(before, after);
  const result = after === before ? 'unchanged' : 'configured';
  if (isDryRun(message.options) || (after === before && !mayHaveDuplicates(message.origin.identity)))
    return outcome({ ...stored, record: after }, result);
  const commit =
    after === before
      ? { objectRevision: objectRevisionOf(stored) }
      : { objectRevision: undefined, event: { id: message.id, type: message.event.type } };
  const hasStatus = status && after !== before && revision === stored.revision;
  const record = {
    object: hasStatus ? { ...after.object, status } : after.object,
    actor: { ...after.actor, ...commit },
  };
  return outcome({ record, revision: await writer.store(record, after === before) }, result);
}

/** A run on the edited state could refuse, although the calls of the first run stay applied. Errors: `CONFLICT`. */
function checkHasMadeNoCall(before: ActorRecord, after: ActorRecord): void {
  const running = hasHandlers(after) && runningCallOf(after);
  const { stuck, context } = before.actor;
  if (!running || stuck || !outboxOf(before)?.calls || sameJson(context.state, after.actor.context.state))
    return;
  const remedy = `${before.actor.isPaused ? 'resume the actor, and ' : ''}edit the state when it has returned`;
  throw new TroupeError(
    'CONFLICT',
    `the running handler "${running.type}" has called another actor; ${remedy}`,
  );
}

function handlerWarnings(after: ActorRecord): string[] {
  const running = hasHandlers(after) && runningCallOf(after);
  if (!running) return [];
  return [
    `the handler "${running.type}" is running, and runs again if it changes an edited field or calls another actor`,
  ];
}

function shown({ operation, kind }: OperationRequest, { record, revision }: LoadedRecord): unknown {
  if (operation !== 'edit') return asServed(presentRecord(record, revision), kind);
  const { value: state, context } = record.actor;
  return { apiVersion: 'troupe.dev/v1', kind: 'ActorState', revision, state, context };
}

/** It also removes a value that is not a record. */
async function remove(
  host: ResourceHost,
  request: OperationRequest,
  entry: Entry | undefined,
  work: PartlyApplied,
): Promise<ActorResponse> {
  const { id, kind, message } = request;
  const writer = new OutsideWriter(host, keyOf(id), entry, message);
  const value = { apiVersion: 'v1', kind: 'Status', metadata: {}, status: 'Success' };
  if (writer.isDuplicate()) return { value, headers: { [HEADER.result]: 'configured' } };
  if (entry?.operation !== 'put') throw notFound(id);
  checkStored(kind, message, entry);
  const record = recordIn(entry);
  if (!isDryRun(message.options)) {
    const mayHaveCalls =
      record && (outboxOf(record) || record.actor.deferred) && orElse(false, () => hasHandlers(record));
    const read = async () => partlyAppliedIn(id, await withInputs(host.bucket, keyOf(id), recordIn(entry)!));
    const letters = (mayHaveCalls && (await read().catch((error) => warnOfLoss(host, id, error)))) || [];
    await work.keepAround(async () => {
      const revision = await writer.remove();
      if (!record) return;
      host.facts.announce(id, kind.kind, { fact: 'deleted' }, { record, revision });
      void removePagesOf(host, id, record);
      void releaseReceivers(host, id, { record, revision });
    }, letters);
  }
  return { value, headers: resultHeaders({ result: 'configured', warnings: record ? skipped(record) : [] }) };
}

/** A damaged record or a full store must not keep the actor from being deleted. */
function warnOfLoss({ world }: ResourceHost, id: ActorId, error: unknown): undefined {
  world.trace.log('warn', 'failed to keep the work of a deleted actor', {
    key: keyOf(id),
    message: String(error),
  });
}

/** A receiver keeps an entry for each sender until it gets an ack, which a removed actor no longer sends. */
export async function releaseReceivers(
  host: ResourceHost,
  id: ActorId,
  { record, revision }: LoadedRecord,
): Promise<void> {
  const { messages = [], unreleased = {}, sequence = 0 } = outboxOf(record) ?? {};
  const { world, acks, view } = host;
  const key = keyOf(id);
  const ack = [senderOf(record.object.metadata.uid ?? ''), sequence, revision] as const;
  const { epoch } = view;
  const receivers = [...Object.keys(unreleased), ...messages.flatMap((one) => ('to' in one ? one.to : []))];
  for (const to of new Set(receivers)) {
    await acks.send({ from: key, to, ack, epoch }).catch((error: unknown) => {
      world.trace.log('warn', 'a receiver still remembers a deleted actor', {
        key,
        to,
        message: String(error),
      });
    });
  }
}

function skipped(record: ActorRecord): string[] {
  const { finalizers = [] } = record.object.metadata;
  const { length } = outboxOf(record)?.messages ?? [];
  const { deferred } = record.actor;
  return [
    ...(finalizers.length > 0 ? [`finalizers are skipped: ${finalizers.join(', ')}`] : []),
    ...(length > 0 ? [`undelivered messages in the outbox are dropped: ${length}`] : []),
    ...(deferred ? [`deferred events are dropped: ${deferred.length}`] : []),
  ];
}

// Erases an actor of a user's kind, on the host that has received the request. It needs no replica.
//
// The first step replaces the record with a tombstone, which stores the request. A duplicate therefore continues the
// same erasure, and spares an actor that has been created since. The reply follows the last step.

import { HEADER } from '../../../messaging/envelope.ts';
import { FactLog } from '../../../messaging/fact-log.ts';
import { idOfKey, keyOf, toToken } from '../../../messaging/identity.ts';
import { inParallel } from '../../../messaging/parallel.ts';
import type { Bucket, Entry } from '../../../messaging/ports.ts';
import { onCodes, poll, retry } from '../../../messaging/retry.ts';
import { checkedOptions, isDryRun } from '../../../messaging/verb-options.ts';
import { type DeadLetter, deadLetterKind } from '../../../schemas/dead-letter.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { eventKind } from '../../../schemas/event.ts';
import { groupOf } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import {
  type ActorResponse,
  commitFailedError,
  type Erasure,
  encodeTombstone,
  eraseEntries,
  factSettingIn,
  isErasure,
  KeySearch,
  OUTSIDE_WRITE,
  OutsideWriter,
  recordIn,
  throwNoLeader,
} from '../../runtime/index.ts';
import type { ResourceHost } from '../registry/registry.ts';
import { YIELD } from './actor-control.ts';
import { checkStored } from './condition.ts';
import { receiverKeyOf } from './letter-receiver.ts';
import { askOwner, type OperationRequest, releaseReceivers } from './operate.ts';
import { eraseRefusals } from './refused-changes.ts';

const PARALLEL = 16;
/** How long one attempt waits for the host that copies facts. */
const FACTS_MS = 3_000;
const POLL_MS = 20;

const searches = new WeakMap<Bucket, KeySearch>();

/** Errors: those of the store. */
export async function erase(
  host: ResourceHost,
  request: OperationRequest,
  events: Bucket,
): Promise<ActorResponse> {
  const { bucket, world, subjects } = host;
  const { id, body, message } = request;
  const key = keyOf(id);
  checkedOptions('erase', body);
  const value = { apiVersion: 'v1', kind: 'Status', metadata: {}, status: 'Success' };
  if (isDryRun(message.options)) return { value, headers: { [HEADER.result]: 'configured' } };
  const { erasedAt, isDuplicate } = await eraseRecord(host, request);
  world.bus.publish(subjects.erased(id), Buffer.from(String(erasedAt)));
  if (host.view.isSelective) await askOwner(host, request, OUTSIDE_WRITE).catch(() => {});
  const last = await bucket.lastRevision();
  const current = await bucket.get(key);
  const next = current?.operation === 'put' ? current : undefined;
  const upTo = next ? erasedAt : last;
  const erasure = { bucket, rules: host.index.rules, search: searchIn(host, bucket), upTo };
  const hasPast = (await bucket.history(key)).some((one) => one.revision < erasedAt && !isErasure(one));
  const letters = await eraseDeadLetters(host, erasure, key);
  await eraseEvents(host, request, events, next && recordIn(next)?.object.metadata.uid);
  await eraseEntries(erasure, key, erasedAt);
  await eraseRefusals(bucket, key);
  await eraseFacts(host, key, erasedAt);
  const isFound = hasPast || isDuplicate || letters > 0;
  return { value, headers: { [HEADER.result]: isFound ? 'configured' : 'unchanged' } };
}

function searchIn({ view }: ResourceHost, bucket: Bucket): KeySearch {
  if (!searches.has(bucket)) searches.set(bucket, new KeySearch(bucket, view.stopped));
  return searches.get(bucket)!;
}

/** `erasedAt` is the revision of the tombstone. */
async function eraseRecord(
  host: ResourceHost,
  request: OperationRequest,
): Promise<{ readonly erasedAt: number; readonly isDuplicate?: true }> {
  const { id, kind, message } = request;
  const key = keyOf(id);
  const policy = { maxAttempts: host.limits.commitAttempts, retryIf: onCodes('STALE_REVISION') };
  try {
    return await retry(policy, undefined, async (attempt) => {
      if (attempt > 0) await askOwner(host, request, { type: YIELD }).catch(() => {});
      const entry = await host.bucket.get(key, { confirmed: true }).catch(throwNoLeader);
      const writer = new OutsideWriter(host, key, entry, message);
      const earlier = writer.earlierRevision();
      if (earlier !== undefined) return { erasedAt: earlier, isDuplicate: true } as const;
      // The past of a selected actor is also erased if it has been deleted since.
      if (entry && recordIn(entry)) checkStored(kind, message, entry);
      const revision = await writer.erase(host.index.rules);
      const record = entry && recordIn(entry);
      if (!record) return { erasedAt: revision };
      const withoutState = { ...record, actor: { ...record.actor, value: null } };
      host.facts.announce(id, kind.kind, { fact: 'deleted' }, { record: withoutState, revision });
      void releaseReceivers(host, id, { record, revision });
      return { erasedAt: revision };
    });
  } catch (error) {
    throw hasCode(error, 'STALE_REVISION') ? commitFailedError(key, error) : error;
  }
}

/** Resolves to their number. The search reads their history too, which has those that were redelivered or deleted. */
async function eraseDeadLetters(host: ResourceHost, erasure: Erasure, key: string): Promise<number> {
  const { bucket, rules, search, upTo } = erasure;
  const letters = await search.find({ filter: `${deadLetterKind.plural}.*.*`, ownersOf: partiesOf }, key);
  const policy = { maxAttempts: host.limits.commitAttempts, retryIf: onCodes('STALE_REVISION') };
  await inParallel(letters, PARALLEL, (letter) =>
    retry(policy, undefined, async () => {
      const history = await bucket.history(letter);
      if (history.length === 0 || history[0]!.revision > upTo) return;
      const message = {
        origin: { type: 'host' },
        event: { type: 'actor.erase' },
        id: host.world.random.uuid(),
      } as const;
      const erasedAt = await new OutsideWriter(host, letter, history.at(-1), message).erase(rules);
      await eraseEntries(erasure, letter, erasedAt);
    }),
  );
  return letters.length;
}

function partiesOf(entry: Entry): string[] {
  const { sender, receiver } = (recordIn(entry)?.object as DeadLetter | undefined)?.spec ?? {};
  return [...(sender ? [sender] : []), ...(receiver ? [receiverKeyOf(receiver)] : [])];
}

/** An Event is named after its object, with a suffix. Those with `spared` as its UID are the next actor's. */
async function eraseEvents(
  host: ResourceHost,
  { id, kind }: OperationRequest,
  events: Bucket,
  spared: string | undefined,
): Promise<void> {
  const filter = `${eventKind.plural}.${toToken(id.namespace || 'default')}.*`;
  const ownersOf = ({ key }: Entry) => [idOfKey(key).name.replace(/\.[^.]*$/, '')];
  const keys = await searchIn(host, events).find({ filter, headersOnly: true, ownersOf }, id.name);
  const policy = { maxAttempts: host.limits.commitAttempts, retryIf: onCodes('STALE_REVISION') };
  await inParallel(keys, PARALLEL, (key) =>
    retry(policy, undefined, async () => {
      const entry = await events.get(key);
      const event = entry && (recordIn(entry)?.object as { involvedObject?: InvolvedObject } | undefined);
      const about = event?.involvedObject;
      if (about?.kind !== kind.kind || groupOf(about) !== groupOf(kind) || (spared && about.uid === spared))
        return;
      await events.delete(key, entry!.revision, undefined, encodeTombstone({ isErased: true }));
    }),
  );
}

type InvolvedObject = Pick<KubeObject, 'kind' | 'apiVersion'> & { readonly uid?: string };

/** The relay copies the tombstone as a fact `deleted` without a state. No earlier fact follows that, and it stays. */
async function eraseFacts(
  { world, cluster, view }: ResourceHost,
  key: string,
  erasedAt: number,
): Promise<void> {
  const log = new FactLog(world.bus, cluster);
  if (erasedAt <= (factSettingIn(view)?.afterRevision ?? Infinity)) {
    // A stream that is turned off keeps its facts until they expire. Most stores have none.
    return log.purge(key).catch((error: unknown) => {
      if (!hasCode(error, 'UNAVAILABLE', 'FORBIDDEN')) throw error;
    });
  }
  const deletion = await poll(
    { clock: world.clock, delayMs: POLL_MS, withinMs: FACTS_MS },
    undefined,
    async () => {
      const last = await log.last(key, 'deleted');
      return last && last.fact.data.revision >= erasedAt && last;
    },
  );
  if (!deletion) throw new TroupeError('UNAVAILABLE', `the facts of "${key}" are still being stored`);
  await log.purge(key, deletion.sequence);
}

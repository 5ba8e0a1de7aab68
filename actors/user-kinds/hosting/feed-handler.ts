// Serves the records that a service follows, from the host's view. Every request is self-contained, so any host can
// answer the next one, and a slow service holds no buffer on a host.

import { positionOf } from '../../../messaging/copies.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import { idOfKey, isCustomPlural, toToken } from '../../../messaging/identity.ts';
import { ABORTED } from '../../../messaging/shared-abort.ts';
import { definitionKind } from '../../../schemas/custom/definition.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import { groupOf, resourceOf } from '../../../schemas/kind.ts';
import { authorize } from '../../access/authorizer.ts';
import { allowsKind, allowsNamespace, checkKind, checkNamespace } from '../../access/service-grant.ts';
import {
  checkNotBefore,
  firstMoves,
  type Host,
  namespaceStart,
  readMoved,
  readStorePage,
} from '../../resources/index.ts';
import { type ActorRecord, type Change, pluralOf, ViewEntry } from '../../runtime/index.ts';
import type { Caller } from './caller.ts';
import {
  batchBytes,
  entryPart,
  type FeedPosition,
  type FeedRequest,
  KERNEL_PLURALS,
  type Needs,
  type Part,
  POLL_MS,
} from './protocol.ts';

/** The size of an entry's head, without its key. */
const HEAD_BYTES = 192;

type FeedChange = Pick<Change, 'key' | 'revision' | 'now'> & { readonly isCopy?: boolean };

/** Checks at the start of a service that its credential covers its kinds. Errors: `FORBIDDEN`. */
export async function checkNeeds(host: Host, { grant }: Caller, { head }: Part): Promise<void> {
  const { view } = host;
  const needs = head as Needs;
  for (const access of ['kinds', 'owns', 'watches'] as const)
    for (const plural of needs[access]) checkKind(grant, access, plural);
  for (const plural of needs.clusterScoped) checkNamespace(grant, plural, '');
  // The service would take the shards of these objects, and never run their timers.
  for (const plural of needs.kinds) {
    for (const { key } of view.all(plural)) checkNamespace(grant, plural, idOfKey(key).namespace);
    for (const namespace of view.idle.summaryIfLarge(plural)?.namespaces ?? []) {
      if (allowsNamespace(grant, namespace) || !(await hasObjects(host, plural, namespace))) continue;
      checkNamespace(grant, plural, namespace);
    }
  }
}

async function hasObjects(host: Host, plural: string, namespace: string): Promise<boolean> {
  const upTo = host.view.revision;
  const request = { filter: `${plural}.${toToken(namespace)}.*`, upTo, maxEntries: 1, maxBytes: 1 };
  for (let after = 0; after < upTo; ) {
    const { entries, end } = await readStorePage(host, { ...request, after, accepts: () => true });
    if (entries.length > 0) return true;
    after = end;
  }
  return false;
}

/** One page of the objects that last changed at or before the snapshot's revision, in the order of revisions. */
export async function objectsPage(host: Host, caller: Caller | undefined, part: Part): Promise<Part[]> {
  const { view } = host;
  const { plurals, after, upTo: given } = parseFeedRequest(part);
  await (given === undefined ? view.freshness.confirm() : view.reach(given));
  const isVisible = await authorizeFeed(host, caller, plurals);
  checkSynced(host);
  const upTo = given ?? view.revision;
  const large = view.idle.largeKinds.filter((plural) => plurals.includes(plural));
  const entries = plurals
    .flatMap((plural) =>
      [...view.all(plural)].filter((one) => !large.includes(plural) || !view.idle.mayOmit(one.key)),
    )
    .filter(({ key, revision }) => revision > after && revision <= upTo && isVisible(key));
  const omitted = Object.fromEntries(
    large.map((plural) => [plural, view.idle.summaryIfLarge(plural)!.toJSON()]),
  );
  return batchOf(host, caller, entries.map(asChange), upTo, omitted);
}

/** Like {@link objectsPage} for one kind, but from the store, so that it includes the idle records. */
export async function scanPage(host: Host, caller: Caller | undefined, part: Part): Promise<Part[]> {
  const { view, world } = host;
  const { plurals, after, upTo: given } = parseFeedRequest(part);
  if (plurals.length !== 1 || !/^[\w=-]+$/.test(plurals[0]!) || !isCustomPlural(plurals[0]!))
    throw new TroupeError('BAD_REQUEST', "a scan needs the plural of one user's kind");
  await (given === undefined ? view.freshness.confirm() : view.reach(given));
  const isVisible = await authorizeFeed(host, caller, plurals);
  const { entries, end } = await readStorePage(host, {
    filter: `${plurals[0]}.*.*`,
    after,
    upTo: given ?? view.revision,
    maxEntries: Number.POSITIVE_INFINITY,
    maxBytes: batchBytes(world.bus.maxPayloadBytes) / 2,
    accepts: ({ key }) => isVisible(key),
  });
  // The revision in the reply must cover the writes that have replaced the entries which are not in the page.
  await view.freshness.confirm();
  return batchOf(
    host,
    caller,
    entries.map((entry) => ({ ...asChange(new ViewEntry(entry)), revision: positionOf(entry) })),
    end,
  );
}

function asChange(now: ViewEntry): FeedChange {
  return { key: now.key, revision: now.revision, now };
}

/** The changes after a revision. Waits for one, up to `POLL_MS`. Errors: `GONE` if the backlog has dropped some. */
export async function changesAfter(
  host: Host,
  caller: Caller | undefined,
  part: Part,
  closing: AbortSignal,
): Promise<Part[]> {
  const { view, world } = host;
  const { plurals, after } = parseFeedRequest(part);
  const isVisible = await authorizeFeed(host, caller, plurals);
  const namespace = caller?.grant.namespace;
  const start = namespace === undefined ? undefined : await namespaceStart(host, namespace);
  const read = (kinds = plurals) => {
    checkSynced(host);
    if (view.revision <= after) return [];
    const found = kinds
      .flatMap((plural) => view.backlog.since(plural, after))
      .filter(({ key }) => isVisible(key));
    if (start && after < start.revision)
      for (const { key, revision } of found)
        if (idOfKey(key).namespace === namespace) checkNotBefore(start, revision);
    return found;
  };
  const readMoves = () =>
    plurals.flatMap((plural) => view.backlog.moves.since(plural, after)).filter(({ key }) => isVisible(key));
  let changes = read();
  const { last } = part.head as FeedRequest;
  const isFollowed =
    typeof last?.key === 'string' && plurals.includes(pluralOf(last.key)) && isVisible(last.key);
  if (isFollowed && view.revision >= after && lacks(host, last, changes)) {
    await host.objects?.expectAbove(last.revision - 1, 'a service', last.key);
    changes = read();
  }
  if (changes.length === 0 && readMoves().length === 0 && !closing.aborted) {
    const woken = new AbortController();
    const wake = () => woken.abort(ABORTED);
    const changed = new Set<string>();
    const unsubscribe = view.onChange(({ key, revision }) => {
      if (revision <= after || !isVisible(key)) return;
      changed.add(pluralOf(key));
      wake();
    }, plurals);
    closing.addEventListener('abort', wake);
    await world.clock.sleep(POLL_MS, woken.signal);
    closing.removeEventListener('abort', wake);
    unsubscribe();
    if (changed.size === 0 && after > view.revision) await host.objects?.expectAbove(after - 1, 'a service');
    // The listener has seen every change since the first read. A gap in the view fails any read.
    changes = read(changed.size > 0 ? [...changed] : plurals);
  }
  const moves = readMoves().sort((left, right) => left.to - right.to);
  if (moves.length === 0) return batchOf(host, caller, changes, Math.max(after, view.revision));
  // A service that is loading records needs the copies, since its scan skips them.
  const sent = firstMoves(moves, batchBytes(world.bus.maxPayloadBytes));
  const end = sent.length < moves.length ? sent.at(-1)!.to : view.revision;
  const writes: FeedChange[] = changes.filter(({ revision }) => revision <= end);
  for (const [{ key, to }, now] of await readMoved(host, sent))
    writes.push({ key, revision: to, now, isCopy: true });
  return batchOf(host, caller, writes, end);
}

/** True if the view has neither this value nor a later change of its key. */
function lacks(
  { view }: Host,
  { key, revision }: NonNullable<FeedRequest['last']>,
  changes: readonly FeedChange[],
): boolean {
  const entry = view.get(key);
  if (entry) return positionOf(entry) < revision;
  return view.idle.isWhole(pluralOf(key)) && !changes.some((change) => change.key === key);
}

function parseFeedRequest({ head }: Part): FeedRequest {
  const { plurals, after, upTo } = head as FeedRequest;
  const isValid = Array.isArray(plurals) && plurals.every((plural) => typeof plural === 'string');
  if (isValid && Number.isInteger(after) && Number.isInteger(upTo ?? 0))
    return { plurals: [...new Set(plurals)], after, upTo };
  throw new TroupeError('BAD_REQUEST', 'a request for records needs "plurals" and "after"');
}

function checkSynced({ view, name }: Host): void {
  if (!view.isSynced) throw new TroupeError('UNAVAILABLE', `host "${name}" is catching up with the store`);
}

/** Returns the filter for the keys that the caller may read. Errors: `FORBIDDEN`. */
async function authorizeFeed(
  host: Host,
  caller: Caller | undefined,
  plurals: readonly string[],
): Promise<(key: string) => boolean> {
  if (!caller) return () => true;
  const { grant, user } = caller;
  for (const plural of plurals) {
    if (plural === definitionKind.plural || KERNEL_PLURALS.includes(plural)) continue;
    checkKind(grant, 'watches', plural);
    const kind = host.registry.get(plural)?.kind;
    if (!kind) continue;
    const about = { group: groupOf(kind), resource: resourceOf(kind), namespace: grant.namespace };
    await authorize(host, user, { verb: 'watch', ...about });
  }
  return (key) => {
    const [plural = '', , name = ''] = key.split('.');
    if (KERNEL_PLURALS.includes(plural)) return true;
    // The last token of a definition's key is the storage plural of its kind.
    if (plural === definitionKind.plural && !allowsKind(grant, 'watches', plural))
      return allowsKind(grant, 'watches', name) || allowsKind(grant, 'sends', name);
    return plural === definitionKind.plural || allowsNamespace(grant, idOfKey(key).namespace);
  };
}

/** The oldest changes that fit in one message. `end` is the position after all of them. */
function batchOf(
  { view, world }: Host,
  caller: Caller | undefined,
  changes: FeedChange[],
  end: number,
  omitted?: FeedPosition['omitted'],
): Part[] {
  const parts: Part[] = [];
  let [freeBytes, next] = [batchBytes(world.bus.maxPayloadBytes), end];
  changes.sort((left, right) => left.revision - right.revision);
  for (const { key, revision, now, isCopy } of changes) {
    freeBytes -= HEAD_BYTES + key.length + (now?.sizeBytes ?? 0);
    if (freeBytes < 0 && parts.length > 0) {
      next = changes[parts.length - 1]!.revision;
      break;
    }
    const [value, createdAt] = now ? [visibleValue(now, caller), now.createdAt] : [new Uint8Array(), 0];
    const version = { revision: now?.revision ?? revision, createdAt };
    const stamp = isCopy ? { revision, createdAt, origin: version } : version;
    parts.push(entryPart({ key, ...stamp, value, operation: now ? 'put' : 'delete' }));
  }
  return [{ head: { next, revision: view.revision, omitted } satisfies FeedPosition }, ...parts];
}

/** Each entry of a log passes through its record, and a service may read only the logs of the kinds that it hosts. */
function visibleValue({ key, value }: ViewEntry, caller: Caller | undefined): Uint8Array {
  const plural = pluralOf(key);
  if (!caller || !isCustomPlural(plural) || allowsKind(caller.grant, 'kinds', plural)) return value;
  const stored = orElse(undefined, () => decode(value) as ActorRecord);
  if (!stored?.actor?.outgoing?.log) return value;
  return encode({
    ...stored,
    actor: { ...stored.actor, outgoing: { ...stored.actor.outgoing, log: undefined } },
  });
}

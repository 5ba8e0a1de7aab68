// Serves `readlog` and `followlog` from the store, so neither needs a replica. The actor's owner only ends a wait.

import {
  actorUidOf,
  checkedLogQuery,
  generationOf,
  type LogQuery,
  type LogRange,
  logGone,
  readForward,
} from '../../../messaging/actor-log.ts';
import { HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { PENDING } from '../../../messaging/state-wait.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import { type CommittedLog, currentLog, positionsOf, readLog, throwNoLeader } from '../../runtime/index.ts';
import { followEvent } from '../operations/log-followers.ts';
import { checkHosted } from '../registry/hosted-kinds.ts';
import type { ResourceHost } from '../registry/registry.ts';
import type { ApiReply } from './reads.ts';

/** The pause of a follower whose request the owner could not hold. */
const POLL_MS = 500;

export async function handleReadLog(host: ResourceHost, id: ActorId, body: unknown): Promise<ApiReply> {
  const value = await storedRange(host, id, checkedLogQuery(body));
  if (!value) throw notFound(id);
  return { value };
}

/** Without `uid`, it waits for the actor. With it, it waits for an entry after `after`, or for a drop. */
export async function handleFollowLog(
  host: ResourceHost,
  kind: Kind,
  id: ActorId,
  body: unknown,
): Promise<ApiReply> {
  const query = checkedLogQuery(body, 'followLog');
  const [uid, after] = [actorUidOf(query), query.after ?? 0];
  const generation = generationOf(query.uid ?? '');
  const fromStore = async (wanted: LogQuery) => {
    const range = await readForward(wanted, (one) => storedRange(host, id, one));
    if ((range?.last ?? 0) >= Math.min(after, range?.droppedAfter ?? after)) return range;
    throw new TroupeError('GONE', `the log of "${keyOf(id)}" ends at ${range?.last ?? 0}, before ${after}`);
  };
  const existing = uid === undefined && (await fromStore(query));
  if (existing) return { value: existing };
  const held = await askOwner(host, kind, id, query);
  if (uid && held?.uid === uid) {
    const log = held.log!;
    const end = positionsOf(log);
    if (end.generation === generation && end.last >= after)
      return { value: await readForward(query, (one) => readLog(host, { id, uid, log }, one)) };
  }
  // A former owner can be behind, so only the store shows that a log is gone. All entries of a new actor are new.
  const value = await fromStore(uid === undefined ? { after } : query);
  const hasNews = value && (value.uid !== query.uid || value.last > after);
  if (!hasNews && (!held || uid || held.uid)) await host.world.clock.sleep(POLL_MS);
  return value ? { value } : { value: {}, headers: { [HEADER.result]: PENDING } };
}

async function storedRange(host: ResourceHost, id: ActorId, query: LogQuery): Promise<LogRange | undefined> {
  const current = await currentLog(host.bucket, id).catch(throwNoLeader);
  if (!current && query.uid) throw logGone(id);
  return current && readLog(host, current, query);
}

/** Undefined if no owner answers. */
function askOwner(
  { router, world, subjects, name, limits }: ResourceHost,
  kind: Kind,
  id: ActorId,
  query: LogQuery,
): Promise<Partial<CommittedLog> | undefined> {
  const onNoResponders = () => checkHosted(world.bus, subjects, kind);
  const sender = { from: `host/${name}`, withinMs: limits.attemptTimeoutMs, onNoResponders };
  return router.ask(id, followEvent(query), sender).then(
    ({ value }) => value as Partial<CommittedLog>,
    () => undefined,
  );
}

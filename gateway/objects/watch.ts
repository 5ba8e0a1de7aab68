// The watch verb: streams the existing objects, if requested, and then every change, as JSON lines. A watch ends when
// it times out, when the client stops reading, or when the cluster is unreachable for too long. Clients then resume it.
import type { Client, ObjectList } from '../../messaging/client/index.ts';
import type { ActorId } from '../../messaging/identity.ts';
import type { Clock, Random } from '../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Kind } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { type LiveAnswer, refusalOf } from '../answers.ts';
import type { GatewayLimits } from '../limits.ts';
import type { Asked } from '../request.ts';
import { formOf } from './form.ts';
import { booleanOf, selectorsOf, wholeOf } from './read.ts';
import type { Target } from './target.ts';

/** Marks the BOOKMARK that follows the initial events. */
const INITIAL_END = { 'k8s.io/initial-events-end': 'true' };

export interface WatchWorld {
  readonly client: Client;
  readonly clock: Clock;
  readonly random: Random;
  readonly limits: GatewayLimits;
}

/** Errors: `BAD_REQUEST`, `INVALID`; `TIMEOUT` for initial events at a resource version in the future. */
export async function watchObjects(
  world: WatchWorld,
  asked: Asked,
  { kind, id }: Target,
): Promise<LiveAnswer> {
  const { client, clock, random, limits } = world;
  const { query } = asked;
  const seconds = wholeOf(query, 'timeoutSeconds') ?? 0;
  const lastsMs = seconds > 0 ? seconds * 1_000 : limits.watchMs * (1 + random.next());
  const isMarked = booleanOf(query, 'allowWatchBookmarks');
  const form = formOf(asked, kind);
  // The start revision is fixed before the response starts, so a write that follows the response headers is never
  // missed.
  const start = await startOf(client, id, query);
  const { resourceVersion } = start;
  return {
    type: 'application/json;stream=watch',
    async live(outlet) {
      const over = new AbortController();
      const stop = () => over.abort();
      const timer = clock.after(lastsMs, stop);
      asked.signal.addEventListener('abort', stop);
      if (asked.signal.aborted) stop();
      try {
        for await (const object of existing(client, id, query, start)) {
          if (over.signal.aborted) return;
          await outlet.send(lineOf(form.event({ type: 'ADDED', object })));
        }
        if (start.isMarked) outlet.push(lineOf(form.event(bookmark(kind, resourceVersion, INITIAL_END))));
        const criteria = { ...selectorsOf(query), resourceVersion, signal: over.signal };
        const events = form.isPlain
          ? client.door.changeBatches(id, criteria)
          : client.door.changes(id, criteria);
        for await (const event of events) {
          if (event.type === 'BATCH') outlet.push(event.lines);
          else if (event.type !== 'BOOKMARK' || isMarked) outlet.push(lineOf(form.event(event)));
        }
      } catch (error) {
        // The headers are already sent, so an error can be reported only as an event.
        if (hasCode(error, 'STREAM_BROKEN')) throw error;
        outlet.push(lineOf({ type: 'ERROR', object: refusalOf(error).value }));
      } finally {
        timer.cancel();
        asked.signal.removeEventListener('abort', stop);
      }
    },
  };
}

interface Start {
  /** Changes after this revision follow. */
  readonly resourceVersion: string;
  /** The next page of existing objects to send. */
  page?: ObjectList;
  /** Whether a bookmark follows the existing objects. */
  readonly isMarked?: boolean;
}

async function startOf({ door }: Client, id: ActorId, query: URLSearchParams): Promise<Start> {
  const revision = wholeOf(query, 'resourceVersion');
  const sendInitialEvents = booleanOf(query, 'sendInitialEvents');
  const match = query.get('resourceVersionMatch');
  if (sendInitialEvents && match !== 'NotOlderThan') {
    throw invalidMatch('sendInitialEvents requires setting resourceVersionMatch to NotOlderThan');
  }
  if (match && match !== 'NotOlderThan') throw invalidMatch('a watch supports only NotOlderThan');
  if (sendInitialEvents ?? !revision) {
    const options = { ...selectorsOf(query), resourceVersion: revision };
    const page = (await door.ask('list', id, { options })).value as ObjectList;
    return { resourceVersion: page.metadata.resourceVersion, page, isMarked: sendInitialEvents };
  }
  if (revision) return { resourceVersion: String(revision) };
  return { resourceVersion: (await door.list(id, { limit: 1 })).list.metadata.resourceVersion };
}

function invalidMatch(why: string): TroupeError {
  const [field, message] = ['resourceVersionMatch', `Forbidden: ${why}`];
  return new TroupeError('INVALID', `ListOptions.meta.k8s.io "" is invalid: ${field}: ${message}`, {
    details: { causes: [{ reason: 'FieldValueForbidden', message, field }] },
  });
}

/** Holds one page at a time, and fetches the next when the client has read it. */
async function* existing(
  { door }: Client,
  id: ActorId,
  query: URLSearchParams,
  start: Start,
): AsyncGenerator<KubeObject> {
  while (start.page) {
    yield* start.page.items;
    const options = { ...selectorsOf(query), continue: start.page.metadata.continue };
    start.page = options.continue
      ? ((await door.ask('list', id, { options })).value as ObjectList)
      : undefined;
  }
}

function bookmark({ kind, apiVersion }: Kind, resourceVersion: string, annotations: Record<string, string>) {
  const metadata = { resourceVersion, annotations } as KubeObject['metadata'];
  return { type: 'BOOKMARK' as const, object: { kind, apiVersion, metadata } };
}

function lineOf(value: unknown): string {
  return `${JSON.stringify(value)}\n`;
}

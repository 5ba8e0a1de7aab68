// The watch verb: streams the existing objects, if requested, and then every change, as JSON lines. A watch ends when
// it times out, when the client stops reading, or when the cluster is unreachable for too long. Clients then resume it.
import type { Client, ObjectList, WatchEvent } from '../../client/index.ts';
import { type BatchPage, readBatch } from '../../client/listing.ts';
import { RawClient } from '../../client/raw-client.ts';
import type { ActorId } from '../../messaging/identity.ts';
import type { Clock, Random } from '../../messaging/ports.ts';
import { ABORTED } from '../../messaging/shared-abort.ts';
import type { Options } from '../../messaging/verb-options.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Kind } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { watchLeases } from '../kubelet/lease-reads.ts';
import { includesNodeLeases, type NodeLeases } from '../kubelet/node-leases.ts';
import type { GatewayLimits } from '../limits.ts';
import { booleanParam, integerParam, resourceVersionOf, selectorsOf } from '../query.ts';
import type { GatewayRequest } from '../request.ts';
import { type StreamingResponse, statusResponse } from '../responses.ts';
import { lineOf, type Representation, representationFor } from './representation.ts';
import type { SharedWatches } from './shared-watches.ts';
import type { Target } from './target.ts';

/** Marks the BOOKMARK that follows the initial events. */
const INITIAL_END = { 'k8s.io/initial-events-end': 'true' };

export interface WatchWorld {
  readonly client: Client;
  readonly clock: Clock;
  readonly random: Random;
  readonly limits: GatewayLimits;
  readonly nodeLeases: NodeLeases;
  readonly watches: SharedWatches;
  readonly omitsItemTypes?: boolean;
}

/** Errors: `BAD_REQUEST`, `INVALID`; `TIMEOUT` for initial events at a resource version in the future. */
export async function watchObjects(
  world: WatchWorld,
  request: GatewayRequest,
  target: Target,
): Promise<StreamingResponse> {
  const { kind, id } = target;
  const { clock, random, limits } = world;
  const { client, query, limiter } = request;
  const seconds = integerParam(query, 'timeoutSeconds') ?? 0;
  const durationMs = seconds > 0 ? seconds * 1_000 : limits.watchMs * (1 + random.next());
  const allowsBookmarks = booleanParam(query, 'allowWatchBookmarks') ?? false;
  const representation = representationFor(request, kind);
  const readPage = pageReader(client, id, query, representation);
  limiter?.openStream();
  await limiter?.beforePage();
  // The start revision is fixed before the response starts, so a write that follows the response headers is never
  // missed.
  const start = await resolveWatchStart(readPage, client, id, query);
  const { resourceVersion, isAfterList } = start;
  const hasNodeLeases = includesNodeLeases(id);
  if (hasNodeLeases && start.page)
    start.derived = await world.nodeLeases.list(selectorsOf(query), request.signal);
  return {
    type: 'application/json;stream=watch',
    hasEvents: true,
    async writeBody(stream) {
      const stopped = new AbortController();
      const stop = () => stopped.abort(ABORTED);
      const timer = clock.after(durationMs, stop);
      request.signal.addEventListener('abort', stop);
      if (request.signal.aborted) stop();
      try {
        for await (const lines of initialEvents(readPage, start, representation)) {
          if (stopped.signal.aborted) return;
          await stream.send(lines);
        }
        limiter?.releasePage();
        if (start.sendsInitialEndBookmark)
          stream.push(lineOf(representation.event(bookmark(kind, resourceVersion, INITIAL_END))));
        const criteria = { ...selectorsOf(query), resourceVersion, isAfterList, signal: stopped.signal };
        const send = (event: WatchEvent) => {
          if (event.type !== 'BOOKMARK' || allowsBookmarks) stream.push(lineOf(representation.event(event)));
        };
        if (hasNodeLeases) return await watchLeases(world.nodeLeases, request, id, criteria, send);
        if (representation.form) {
          // The request's client is closed with the request, which a shared watch can outlast.
          const requester = { ...world.client.raw.requester, onBehalfOf: client.raw.requester.onBehalfOf };
          const watcher = { allowsBookmarks, signal: stopped.signal, push: stream.push };
          await world.watches.follow(new RawClient(requester), target, criteria, representation, watcher);
        } else for await (const event of client.raw.changes(id, criteria)) send(event);
      } catch (error) {
        // The headers are already sent, so an error can be reported only as an event.
        if (hasCode(error, 'STREAM_BROKEN')) throw error;
        stream.push(lineOf({ type: 'ERROR', object: statusResponse(error).value }));
      } finally {
        stop();
        timer.cancel();
        request.signal.removeEventListener('abort', stop);
      }
    },
  };
}

interface Page {
  readonly metadata: ObjectList['metadata'];
  /** Bytes are lines of ADDED events. */
  readonly items: BatchPage;
}

type PageReader = (options: Options) => Promise<Page>;

function pageReader(
  { raw }: Client,
  id: ActorId,
  query: URLSearchParams,
  { form }: Representation,
): PageReader {
  return async (position) => {
    const options = { ...selectorsOf(query), ...position };
    if (form) return readBatch(raw.requester, id, options, { ...form, isEvents: true });
    return (await raw.ask('list', id, { options })).value as ObjectList;
  };
}

interface WatchStart {
  /** Changes after this revision follow. */
  readonly resourceVersion: string;
  /** The revision is that of a list, not the client's. */
  readonly isAfterList: boolean;
  /** The next page of existing objects to send. */
  page?: Page;
  /** Existing objects that are not stored. */
  derived?: readonly KubeObject[];
  /** Whether a bookmark marks the end of the existing objects. */
  readonly sendsInitialEndBookmark?: boolean;
}

async function resolveWatchStart(
  readPage: PageReader,
  { raw }: Client,
  id: ActorId,
  query: URLSearchParams,
): Promise<WatchStart> {
  const revision = resourceVersionOf(query);
  const sendInitialEvents = booleanParam(query, 'sendInitialEvents');
  const match = query.get('resourceVersionMatch');
  if (sendInitialEvents && match !== 'NotOlderThan') {
    throw invalidMatch('sendInitialEvents requires setting resourceVersionMatch to NotOlderThan');
  }
  if (match && match !== 'NotOlderThan') throw invalidMatch('a watch supports only NotOlderThan');
  if (sendInitialEvents ?? !revision) {
    const page = await readPage({ resourceVersion: revision });
    return {
      resourceVersion: page.metadata.resourceVersion,
      isAfterList: true,
      page,
      sendsInitialEndBookmark: sendInitialEvents,
    };
  }
  if (revision) return { resourceVersion: String(revision), isAfterList: false };
  const { list } = await raw.list(id, { limit: 1 });
  return { resourceVersion: list.metadata.resourceVersion, isAfterList: true };
}

function invalidMatch(reason: string): TroupeError {
  const [field, message] = ['resourceVersionMatch', `Forbidden: ${reason}`];
  return new TroupeError('INVALID', `ListOptions.meta.k8s.io "" is invalid: ${field}: ${message}`, {
    details: { causes: [{ reason: 'FieldValueForbidden', message, field }] },
  });
}

/** Holds one page at a time, and fetches the next when the client has read it. */
async function* initialEvents(
  readPage: PageReader,
  start: WatchStart,
  representation: Representation,
): AsyncGenerator<string | Uint8Array> {
  const added = (object: KubeObject) => lineOf(representation.event({ type: 'ADDED', object }));
  while (start.page) {
    const { items, metadata } = start.page;
    if (Array.isArray(items)) for (const object of items) yield added(object);
    else yield items;
    start.page = metadata.continue ? await readPage({ continue: metadata.continue }) : undefined;
  }
  for (const object of start.derived ?? [])
    yield added({ ...object, metadata: { ...object.metadata, resourceVersion: start.resourceVersion } });
}

function bookmark({ kind, apiVersion }: Kind, resourceVersion: string, annotations: Record<string, string>) {
  const metadata = { resourceVersion, annotations } as KubeObject['metadata'];
  return { type: 'BOOKMARK' as const, object: { kind, apiVersion, metadata } };
}

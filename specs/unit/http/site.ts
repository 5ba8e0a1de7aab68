// Handlers behind a balancer that takes them in turn, as the `fetch` of a page.
import type { Handler } from 'troupe/actors';
import { poll } from '../../../messaging/retry.ts';
import { systemClock } from '../../../messaging/system/index.ts';

let sites = 0;

export function siteOf(...handlers: Handler[]) {
  const streams = new Set<AbortController>();
  const site = {
    url: `http://site-${++sites}.test/actors`,
    requests: 0,
    /** The requests without a complete response, each of which has a connection. */
    open: 0,
    bytes: 0,
    cut() {
      for (const stream of streams) stream.abort();
    },
    async fetch(url: string, init: RequestInit): Promise<Response> {
      site.open += 1;
      const response = await handlers[site.requests++ % handlers.length]!(new Request(url, init));
      const cut = new AbortController();
      streams.add(cut);
      init.signal?.addEventListener('abort', () => cut.abort());
      if (init.signal?.aborted) cut.abort();
      const transform = (part: Uint8Array, next: TransformStreamDefaultController) => {
        site.bytes += part.length;
        next.enqueue(part);
      };
      const { readable, writable } = new TransformStream({ transform }, {}, { highWaterMark: 16 });
      const ended = () => {
        site.open -= 1;
        streams.delete(cut);
      };
      response.body!.pipeTo(writable, cut).then(ended, ended);
      return new Response(readable, response);
    },
  };
  return site;
}

/** Repeats the assertions until they hold. */
export async function eventually(assert: () => unknown, withinMs = 20_000): Promise<void> {
  const holds = async () => {
    await assert();
    return true;
  };
  const policy = { clock: systemClock(), delayMs: 10, withinMs };
  if (!(await poll(policy, undefined, () => holds().catch(() => undefined)))) await assert();
}

const subscriptions: { unsubscribe(): void }[] = [];

/** Subscribes until `unfollowAll`, and collects the snapshots. */
export function follow<Snapshot>(handle: {
  getSnapshot(): Snapshot;
  subscribe(next: () => void): { unsubscribe(): void };
}): Snapshot[] {
  const seen: Snapshot[] = [];
  subscriptions.push(handle.subscribe(() => seen.push(handle.getSnapshot())));
  return seen;
}

export function unfollowAll(): void {
  for (const one of subscriptions.splice(0)) one.unsubscribe();
}

export const SILENT = { debug() {}, info() {}, warn() {}, error() {} };

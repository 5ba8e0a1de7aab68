// Replicas and separate web processes on a metered network, with followers that read their streams.
import { clientOf } from '../../client/index.ts';
import type { ActorDefinition, HandlerOptions } from '../../library/actors/index.ts';
import { WebTier } from '../../library/actors/web-tier.ts';
import { createHandler } from '../../library/http/handler.ts';
import type { meteredService } from './growth/service.ts';

export function webProcess(
  { world: worldOf, clock }: ReturnType<typeof meteredService>,
  name: string,
  kinds: readonly ActorDefinition[],
  limits?: HandlerOptions['limits'],
) {
  const world = worldOf(name);
  const tier = new WebTier({ world, cluster: 'dev', name, definitions: kinds, credential: undefined });
  const parts = {
    client: clientOf({ ...world, cluster: 'dev' }),
    clock,
    kinds,
    trace: world.trace,
    terminating: new AbortController().signal,
    source: () => tier.source,
    opened: () => tier.opened(),
    inTime: <T>(work: Promise<T>) => work,
  };
  const authorize = ({ headers }: Request) =>
    headers.get('user') ? { caller: decodeURIComponent(headers.get('user')!) } : true;
  const handler = createHandler(parts, { authorize, limits });
  const request = (path: string, user: string, init: RequestInit) => {
    const headers = { user: encodeURIComponent(user), 'content-type': 'application/json', ...init.headers };
    return handler(new Request(`http://localhost/actors/${path}`, { ...init, headers }));
  };
  return {
    async post(path: string, user: string, event: object, headers = {}): Promise<any> {
      return (await request(path, user, { method: 'POST', headers, body: JSON.stringify(event) })).json();
    },
    /** Like a page, it opens another stream when one has ended. */
    follow(path: string, user: string, headers = {}) {
      const closed = new AbortController();
      const follower = { text: '', close: () => closed.abort() };
      void (async () => {
        for (; !closed.signal.aborted; await clock.sleep(500)) {
          const reader = (await request(path, user, { headers })).body!.getReader();
          closed.signal.onabort = () => void reader.cancel();
          if (closed.signal.aborted) await reader.cancel();
          for (let part = await reader.read(); part.value; part = await reader.read())
            follower.text += Buffer.from(part.value);
        }
      })();
      return follower;
    },
  };
}

// Hundreds of watchers share one watch of the NATS API, and each keeps its own start, options, limits and permission.
// The requests go to the gateway's handler without sockets, on a manual clock.
import { EventEmitter } from 'node:events';
import { GatewayFlowControl } from '../../../gateway/flow-control.ts';
import { GATEWAY_LIMITS, type GatewayLimits } from '../../../gateway/limits.ts';
import { SharedWatches } from '../../../gateway/objects/shared-watches.ts';
import { handleHttpRequest } from '../../../gateway/request-handler.ts';
import { createRoutes } from '../../../gateway/routes.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import { countedCluster } from '../../support/counted-cluster.ts';
import { bindingOf, roleOf, rule } from '../../support/rbac.ts';

const clock = new ManualClock();
const account = (name: string) => `system:serviceaccount:team:${name}`;
const times = <T>(length: number, make: (index: number) => T) => Array.from({ length }, (_, at) => make(at));

/** A response and its socket. */
class Connection extends EventEmitter {
  statusCode = 0;
  text = '';
  writes = 0;
  isReading = true;
  writableLength = 0;
  writableEnded = false;
  destroyed = false;
  headersSent = false;
  setHeader() {}
  flushHeaders() {}
  cork() {}
  uncork() {}
  writeHead(code: number) {
    [this.statusCode, this.headersSent] = [code, true];
  }
  write(chunk: string | Uint8Array) {
    this.writes += 1;
    if (this.isReading) this.text += Buffer.from(chunk);
    else this.writableLength += chunk.length;
    return true;
  }
  end() {
    this.writableEnded = true;
  }
  destroy() {
    this.destroyed = true;
    this.emit('close');
  }
  /** The names of the objects, with `|` for a bookmark and the code of an error. */
  get seen() {
    const objects = (this.text.match(/.+/g) ?? []).map((line) => JSON.parse(line).object);
    return objects.map(({ code, metadata }) => code ?? metadata.name ?? '|').join(' ');
  }
}

const seenBy = (watchers: Connection[]) => [...new Set(watchers.map(({ seen }) => seen))];

let cluster: Awaited<ReturnType<typeof countedCluster>>;
let stop: () => Promise<void>;
beforeAll(async () => {
  cluster = await clock.until(countedCluster(clock));
  const bindings = [account('a'), account('b'), 'ann'].map((user) => bindingOf(user, 'ClusterRole/maps'));
  await clock.until(cluster.client.apply([roleOf('maps', [rule('*', 'configmaps')]), ...bindings]));
  await clock.advance(1_000);
});
afterEach(() => stop());

/** Returns the resource version. */
async function create(name: string, { labels = {}, text = '', settleMs = 200 } = {}) {
  const object = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, labels }, data: { text } };
  const { metadata } = await clock.until(cluster.client.create(object));
  await clock.advance(settleMs);
  return metadata.resourceVersion!;
}

function startGateway(given: Partial<GatewayLimits> = {}) {
  const limits = { ...GATEWAY_LIMITS, ...given };
  const flowControl = new GatewayFlowControl(clock, limits);
  const watches = new SharedWatches(flowControl, limits.userUnreadBytes);
  const shutdown = sharedAbortController();
  const world = { ...cluster.world('gateway'), client: cluster.client, limits, flowControl, watches };
  const routes = createRoutes(world as never, {} as never, { routes: () => ({}) } as never);
  stop = async () => {
    shutdown.abort();
    await clock.advance(200);
    expect(watches.byPosition.size).toBe(0);
  };
  return async (count: number, query = '', user = '', plural = 'configmaps') => {
    const subject = user ? { CN: user } : { CN: 'admin', O: 'system:masters' };
    const url = `/api/v1/namespaces/default/${plural}?watch=1&sendInitialEvents=false&${query}`;
    const watchers = times(count, () => {
      const socket = Object.assign(new Connection(), {
        authorized: true,
        getPeerCertificate: () => ({ subject }),
      });
      const request = { method: 'GET', url, headers: {}, rawHeaders: [], socket, complete: true };
      void handleHttpRequest(request as never, socket as never, {
        ...world,
        routes,
        shutdown: shutdown.signal,
      });
      return socket;
    });
    await clock.advance(1);
    return watchers;
  };
}

test('the host sends a change once for each tenant and selector, and not after the last watcher left', async () => {
  const watch = startGateway();
  const [all, hers, some] = [await watch(200), await watch(5, '', 'ann'), await watch(5, 'labelSelector=x')];
  const eventsSent = async (name: string) => {
    cluster.take();
    await create(name, { labels: { x: '' } });
    return cluster.take().messages - 2;
  };
  await eventsSent('a1');
  for (const first of [all.shift(), hers.shift()]) first!.destroy();
  await create('a2');
  expect(await eventsSent('a3')).toBe(3);
  expect([seenBy([...all, ...hers]), seenBy(some)]).toEqual([['a1 a2 a3'], ['a1 a3']]);
  await stop();
  expect(await eventsSent('a4')).toBe(0);
});

test('watchers that start at any revision during a burst get each later change once, in few writes', async () => {
  const watch = startGateway();
  const early = await watch(150);
  const versions: string[] = [];
  const late: [number, Connection[]][] = [];
  for (let index = 0; index < 25; index += 1) {
    versions.push(await create(`b${index}`, { settleMs: 7 }));
    const from = Math.max(0, index - (index % 4));
    late.push([from, await watch(2, `resourceVersion=${versions[from]}`)]);
  }
  await clock.advance(200);
  const names = times(25, (index) => `b${index}`);
  expect(seenBy(early)).toEqual([names.join(' ')]);
  expect(early[0]!.writes).toBeLessThan(8);
  for (const [from, watchers] of late) expect(seenBy(watchers)).toEqual([names.slice(from + 1).join(' ')]);
});

test('bookmarks, timeouts and the error for a start revision reach only their own watchers', async () => {
  const watch = startGateway();
  const brief = await watch(100, 'timeoutSeconds=2');
  const [plain, marked] = [await watch(50), await watch(50, 'allowWatchBookmarks=true')];
  const future = await watch(1, 'resourceVersion=99999');
  await create('c1');
  await clock.advance(6_000);
  await create('c2');
  expect([brief, plain, marked, future].map(seenBy)).toEqual([['c1'], ['c1 c2'], ['c1 | c2'], ['410']]);
  expect(brief.every(({ writableEnded }) => writableEnded)).toBe(true);
});

test('each watcher of a tenant is authorized, counted against its limit, and ended when it is revoked', async () => {
  const watch = startGateway({ streams: 400 });
  const [revoked, kept] = [await watch(100, '', account('a')), await watch(100, '', account('b'))];
  await create('d1');
  const refused = [...(await watch(1, '', account('c'))), ...(await watch(1, '', account('b')))];
  expect(refused.map(({ statusCode }) => statusCode)).toEqual([403, 429]);
  await clock.until(cluster.client.delete('clusterrolebindings', account('a')));
  await clock.advance(10_000);
  await create('d2');
  expect([revoked, kept, refused].map(seenBy)).toEqual([['d1'], ['d1 d2'], ['']]);
});

test('a watcher that does not read is disconnected alone', async () => {
  const [slow, ...others] = await startGateway({ unreadBytes: 2_000 })(200);
  slow!.isReading = false;
  for (const name of ['e1', 'e2', 'e3']) await create(name, { text: 'x'.repeat(1_000) });
  expect([slow!.destroyed, slow!.writes, seenBy(others)]).toEqual([true, 2, ['e1 e2 e3']]);
});

test('when too many events of a tenant are queued, its watchers get them and end without an error', async () => {
  const watchers = await startGateway({ userUnreadBytes: 2_000 })(100);
  for (const name of ['f1', 'f2', 'f3', 'f4', 'f5'])
    await create(name, { text: 'x'.repeat(1_000), settleMs: 0 });
  await clock.advance(200);
  expect(seenBy(watchers)).toEqual([expect.stringMatching(/^f1 f2 f3/)]);
  expect(watchers.every(({ writableEnded }) => writableEnded)).toBe(true);
});

test('watches of Events are not shared', async () => {
  const watchers = await startGateway()(10, '', '', 'events');
  for (const name of ['g1', 'g2']) {
    cluster.take();
    const involvedObject = { kind: 'Pod', namespace: 'default', name };
    await clock.until(
      cluster.client.create({ apiVersion: 'v1', kind: 'Event', metadata: { name }, involvedObject }),
    );
    await clock.advance(200);
  }
  expect([seenBy(watchers), cluster.take().messages]).toEqual([['g1 g2'], 12]);
});

test('when the watch fails, every watcher gets the error after the events', async () => {
  const watchers = await startGateway()(100);
  await create('h1');
  await clock.until(cluster.host.stop());
  await clock.advance(60_000);
  expect(seenBy(watchers)).toEqual(['h1 503']);
});

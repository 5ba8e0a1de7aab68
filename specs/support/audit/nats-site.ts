// Runs the audited service on a real nats-server, with `serve` and `connectApp`. Each app connects through a relay of its
// own: a freeze delays what the server sends, and a kill cuts the app off for good.
import { type App, connectApp, serve } from 'troupe/actors';
import { clientOf } from '../../../client/index.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { connectNats } from '../../../messaging/nats/index.ts';
import { silentTrace, systemClock, systemRandom } from '../../../messaging/system/index.ts';
import { slowdown } from '../load.ts';
import { SlowRelay } from '../slow-relay.ts';
import type { Journal } from './journal.ts';
import type { Site, SiteProcess } from './service.ts';

export async function natsSite(url: string, journal: Journal): Promise<Site & AsyncDisposable> {
  const clock = systemClock();
  const ports = { clock, random: systemRandom(), trace: silentTrace };
  const { bus, store, close } = await connectNats({ ...ports, servers: url, name: 'tool' });
  const client = clientOf({ ...ports, bus, cluster: 'dev' });
  const closers: (() => Promise<unknown>)[] = [];

  function process(name: string): SiteProcess {
    const relay = new SlowRelay();
    const warn = (_: object, message: string) => journal.note(`  ${name}: ${message}`);
    const logger = { debug() {}, info() {}, warn, error: warn };
    let app: App | undefined;
    let closed: Promise<unknown> | undefined;
    const end = () => (closed ??= Promise.allSettled([app?.close()]).then(() => relay.close()));
    closers.push(end);
    return {
      clock,
      async open(kinds, replica) {
        const options = { nats: await relay.open([url]), kinds, logger };
        app = await (replica ? serve({ ...options, ...replica, name }) : connectApp(options));
        return app;
      },
      async freeze(ms) {
        relay.delayMs = ms;
        await clock.sleep(ms);
        relay.delayMs = 0;
      },
      kill() {
        relay.close();
        void end();
      },
    };
  }

  return {
    clock,
    random: seededRandom(journal.plan.seed).fork('site'),
    tool: { bus, store, client },
    faults: {},
    restMs: 3_000 * Math.sqrt(slowdown()),
    process,
    async [Symbol.asyncDispose]() {
      await Promise.all(closers.map((end) => end()));
      await client.close();
      await close();
    },
  };
}

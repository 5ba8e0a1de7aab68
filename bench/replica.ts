// One replica of `serve()`: `replica.js OPTIONS`. Unlike part.ts, it loads only what a user's program does.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { Session } from 'node:inspector/promises';
import { serve, toNodeListener } from '../library/actors/index.ts';
import { Cart } from './cart-machine.ts';
import { Chat } from './restate/chat-machine.ts';
import { Tally } from './restate/counter-handlers.ts';
import { Counter } from './restate/counter-machine.ts';
import { Score } from './restate/counter-mutations.ts';
import { Order } from './restate/order-machine.ts';
import { Page } from './restate/page-machine.ts';
import { SHORT_HISTORY } from './retention.ts';
import type { SCHEMA_KINDS } from './schema-machine.ts';

const KINDS = { Cart, Chat, Counter, Order, Page, Score, Tally };

export interface ReplicaOptions {
  readonly name: string;
  readonly kinds: readonly (keyof typeof KINDS | keyof typeof SCHEMA_KINDS)[];
  /** Also serves the actors over HTTP on this port of loopback. */
  readonly port?: number;
}

export type Reading = keyof typeof READINGS;

const session = new Session();
session.connect();

const READINGS = {
  /** User and system time of all threads. */
  cpuMs(): number {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1_000;
  },
  /** Counting discards optimized code, so read CPU times before it. */
  async startCounting(): Promise<number> {
    await session.post('Profiler.enable');
    await session.post('Profiler.startPreciseCoverage', { callCount: true });
    return READINGS.calls();
  },
  /** Function calls since the last reading. Those of Troupe and its packages count, and those of Node.js do not. */
  async calls(): Promise<number> {
    const { result } = await session.post('Profiler.takePreciseCoverage');
    return result
      .flatMap(({ url, functions }) => (url.startsWith('file:') ? functions : []))
      .reduce((sum, { ranges }) => sum + ranges[0]!.count, 0);
  },
  /** The heap and buffers after a garbage collection. */
  async liveMebibytes(): Promise<number> {
    await session.post('HeapProfiler.collectGarbage');
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    return (heapUsed + arrayBuffers) / 2 ** 20;
  },
};

// The parent process has exited.
process.once('disconnect', () => process.exit(1));
const { kinds, port, ...names } = JSON.parse(process.argv[2]!) as ReplicaOptions;
const nats = JSON.parse(process.env.BENCH_TARGET!);
// The other benchmarks do not load zod.
const hasSchemas = kinds.some((kind) => !(kind in KINDS));
const all = { ...KINDS, ...(hasSchemas && (await import('./schema-machine.ts')).SCHEMA_KINDS) };
const app = await serve({
  ...names,
  nats,
  historyRetention: SHORT_HISTORY,
  kinds: kinds.map((kind) => all[kind]!),
});
if (port) {
  const listener = toNodeListener(app.handler({ authorize: ({ headers }) => headers.has('host') }));
  // A timeout could close an idle connection just as the next round uses it.
  await once(createServer({ keepAliveTimeout: 0 }, listener).listen(port, '127.0.0.1'), 'listening');
}
process.on('message', async (reading: Reading) => process.send!(await READINGS[reading]()));
process.send!('ready');

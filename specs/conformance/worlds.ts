// The environments of the Bus and Store conformance specs: in memory, and a private nats-server in the installed or a
// newer version.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type NatsServer, startNatsCluster, startNatsServer } from '../../daemon/nats-server/index.ts';
import { type MemoryNetwork, memoryNetwork, seededRandom } from '../../messaging/memory/index.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import type { Bucket, Bus, Store, WatchEvent, WatchOptions } from '../../messaging/ports.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { newerServer } from '../support/newer-server.ts';
import { selectSides } from '../support/sides.ts';

export const clock = systemClock();

/** An environment with several clients and a server that can be stopped. */
export interface ConformanceWorld {
  client(name: string): Promise<{ bus: Bus; store: Store }>;
  serverDown(): Promise<void>;
  serverUp(): Promise<void>;
  close(): Promise<void>;
}

export const WORLDS: readonly (readonly [string, () => Promise<ConformanceWorld>])[] = selectSides([
  ['memory', openMemory],
  ['nats', () => openNats()],
  // NATS_SERVER selects both servers.
  ...(process.env.NATS_SERVER ? [] : [['newer nats', () => openNats(newerServer)] as const]),
]);

/** Three servers, on which streams and their consumers are replicated. */
export const REPLICATED_WORLDS: typeof WORLDS = selectSides([['replicated nats', openCluster]]);

async function openMemory(): Promise<ConformanceWorld> {
  const network: MemoryNetwork = memoryNetwork({ clock, random: seededRandom('conformance') });
  const open: { close(): Promise<void> }[] = [];
  return {
    async client(name) {
      const both = { bus: network.bus(name), store: network.store(name) };
      open.push(both.bus, both.store);
      return both;
    },
    async serverDown() {
      network.faults = { connected: () => false };
      network.refresh();
    },
    async serverUp() {
      network.faults = {};
      network.restart();
    },
    async close() {
      for (const one of open) await one.close();
    },
  };
}

async function openNats(environment?: NodeJS.ProcessEnv): Promise<ConformanceWorld> {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-conformance-'));
  const server = await startNatsServer({ directory, environment });
  return natsWorld(directory, server, () => server.stop());
}

async function openCluster(): Promise<ConformanceWorld> {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-conformance-'));
  const cluster = await startNatsCluster({ directory, environment: newerServer });
  return natsWorld(directory, cluster.servers[0]!, () => cluster.stop());
}

function natsWorld(directory: string, server: NatsServer, stop: () => Promise<void>): ConformanceWorld {
  const open: { close(): Promise<void> }[] = [];
  return {
    async client(name) {
      const world = await connectTo(server, name);
      open.push(world);
      return world;
    },
    serverDown: () => server.kill(),
    serverUp: () => server.restart(),
    async close() {
      for (const one of open) await one.close();
      await stop();
      rmSync(directory, { recursive: true });
    },
  };
}

export function connectTo(server: NatsServer, name: string) {
  const { user, pass } = server.credentials;
  const random = systemRandom();
  return connectNats({ servers: server.url, user, pass, name, clock, random, trace: silentTrace });
}

export const text = (value: string): Uint8Array => new TextEncoder().encode(value);
export const read = (data: Uint8Array): string => new TextDecoder().decode(data);

/** Collects items in order of arrival. `until` waits for a condition on them. */
export class Arrivals<T> {
  readonly all: T[] = [];
  #wake: (() => void) | undefined;
  #ended: unknown;

  /** Marks the end of the items, which fails waits that are not satisfied. */
  end(reason: unknown): void {
    this.#ended = reason ?? new Error('ended');
    this.#wake?.();
  }

  add(one: T): void {
    this.all.push(one);
    this.#wake?.();
  }

  async until(condition: (all: readonly T[]) => boolean, timeoutMs = 45_000): Promise<readonly T[]> {
    const end = new AbortController();
    const timeout = clock.sleep(timeoutMs, end.signal).then(() => 'late' as const);
    try {
      while (!condition(this.all)) {
        if (this.#ended !== undefined) throw this.#ended;
        const woken = new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
        if ((await Promise.race([woken, timeout])) === 'late') {
          throw new Error(
            `waited ${timeoutMs} ms in vain; arrived: ${JSON.stringify(this.all).slice(0, 2_000)}`,
          );
        }
      }
      return this.all;
    } finally {
      end.abort();
    }
  }

  count(number: number): Promise<readonly T[]> {
    return this.until((all) => all.length >= number);
  }
}

/** Consumes a watch and records its events as short strings: `put a.b@3`, `delete a.b@4`, `current@4`. */
export function observe(bucket: Bucket, options: WatchOptions = {}) {
  const end = new AbortController();
  const arrivals = new Arrivals<string>();
  const finished = (async (): Promise<unknown> => {
    try {
      for await (const event of bucket.watch({ ...options, signal: end.signal })) arrivals.add(nameOf(event));
      arrivals.end(undefined);
      return undefined;
    } catch (error) {
      arrivals.end(error);
      return error;
    }
  })();
  return {
    arrivals,
    /** Resolves to the error that ended the watch, or undefined. */
    finished,
    async stop(): Promise<void> {
      end.abort();
      await finished;
    },
  };
}

export function nameOf(event: WatchEvent): string {
  if (event.type === 'current') return `current@${event.revision}`;
  return `${event.entry.operation} ${event.entry.key}@${event.entry.revision}`;
}

/** Returns the code of the error that a promise rejects with, or `none` if it resolves. */
export async function codeOf(promise: Promise<unknown>): Promise<string> {
  try {
    await promise;
    return 'none';
  } catch (error) {
    return (error as { code?: string }).code ?? String(error);
  }
}

export async function untilStatus(bus: Bus, wanted: Bus['status']): Promise<void> {
  if (bus.status === wanted) return;
  await new Promise<void>((resolve) => {
    const stop = bus.onStatus((status) => {
      if (status !== wanted) return;
      stop();
      resolve();
    });
  });
}

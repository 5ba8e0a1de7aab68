// A private nats-server with clusters, a plain NATS client and the command line, for the specs of history and facts.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Io } from '../../cli/io.ts';
import { run } from '../../cli/run.ts';
import {
  type Client,
  type ClusterOptions,
  connectNats,
  silentTrace,
  startCluster,
  startNatsServer,
  systemClock,
  systemRandom,
} from '../../index.ts';
import { decode } from '../../messaging/envelope.ts';

export async function historyServer(environment: NodeJS.ProcessEnv) {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-history-'));
  const server = await startNatsServer({ directory, environment });
  const cleanups: (() => unknown)[] = [() => rmSync(directory, { recursive: true }), () => server.stop()];
  const nats = { servers: server.url, ...server.credentials };
  const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
  const connect = async () => {
    const connection = await connectNats({ ...nats, ...ports, name: 'spec' });
    cleanups.push(() => connection.close());
    return { ...ports, ...connection };
  };
  const world = await connect();
  return {
    world,
    connect,
    cleanups,
    async open(options: ClusterOptions = {}) {
      const cluster = await startCluster({ nats, nodes: 0, ...options });
      cleanups.push(() => cluster.close());
      return cluster;
    },
    async request(subject: string, body = ''): Promise<any> {
      return decode((await world.bus.request(subject, Buffer.from(body), { timeoutMs: 20_000 })).data);
    },
    async troupe(client: Client, line: string): Promise<string> {
      let text = '';
      const write = (chunk: string) => {
        text += chunk;
      };
      const output = { write, drained: async () => {} };
      const { signal } = new AbortController();
      const io = {
        stdout: output,
        stderr: output,
        env: { TROUPE_SERVER: server.url },
        signal,
      } as unknown as Io;
      const connection = { client, bus: world.bus, close: async () => {} };
      await run(line.split(' '), {
        io,
        clock: ports.clock,
        version: '0.0.0',
        connect: async () => connection,
      });
      return text;
    },
    async close() {
      for (const cleanup of cleanups.reverse()) await cleanup();
    },
  };
}

export type HistoryServer = Awaited<ReturnType<typeof historyServer>>;

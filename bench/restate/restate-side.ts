// Restate servers with their defaults, which sync every write, and their service in another process.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { untilAccepted } from '../versus/side.ts';
import { post } from './post.ts';
import { CHAT_MESSAGE, type Counters, type Side } from './side.ts';

/** The network namespace is new, so every port is free. */
const [INGRESS_PORT, ADMIN_PORT, NODE_PORT, SERVICE_PORT] = [8080, 9070, 5122, 9080];

export interface RestatePrograms {
  readonly server: string;
  readonly node: string;
  /** Where the SDK is installed. */
  readonly directory: string;
}

/** A write is acknowledged when a majority has synced it, as in NATS. */
function configurationOf(index: number, count: number): string {
  const url = (node: number): string => `http://127.0.0.1:${NODE_PORT + node}`;
  return `node-name = "n${index}"
bind-port = ${NODE_PORT + index}
advertised-address = "${url(index)}"
auto-provision = ${index === 0}
default-replication = ${Math.floor(count / 2) + 1}
metadata-client.addresses = ${JSON.stringify(Array.from({ length: count }, (_, node) => url(node)))}
admin.bind-port = ${ADMIN_PORT + index}
ingress.bind-port = ${INGRESS_PORT + index}
`;
}

export async function startRestate(
  { server, node, directory }: RestatePrograms,
  count: number,
): Promise<Side> {
  const cwd = mkdtempSync(join(tmpdir(), 'troupe-bench-restate-'));
  const env = {
    ...process.env,
    RESTATE_LOGGING: 'WARN',
    RESTATE_LOG_FILTER: 'error',
    NODE_CHANNEL_FD: undefined,
  };
  const start = (program: string, ...args: string[]) =>
    spawn(program, args, { cwd, env, stdio: ['ignore', 'ignore', 'inherit'] });
  const service = join(import.meta.dirname, 'service.js');
  const servers = Array.from({ length: count }, (_, index) => {
    writeFileSync(join(cwd, `${index}.toml`), configurationOf(index, count));
    return start(server, '--config-file', `${index}.toml`);
  });
  const code = start(node, service, directory, String(SERVICE_PORT));
  const children = [...servers, code];
  const exits = children.map((child) => once(child, 'exit'));
  const agent = new Agent({ keepAlive: true });
  const stop = (): void => {
    process.off('exit', stop);
    agent.destroy();
    for (const child of children) child.kill('SIGKILL');
    rmSync(cwd, { recursive: true, force: true, maxRetries: 5 });
  };
  process.once('exit', stop);
  let calls = 0;
  /** The servers take turns, as behind a load balancer. */
  const call = (path: string, body?: object, key?: string) =>
    post(agent, INGRESS_PORT + (calls++ % count), path, body, key);
  const counters = (object: string, body?: object): Counters => ({
    add: (name, requestId) => call(`/${object}/${name}/add`, body, requestId),
    count: async (name) => Number(await call(`/${object}/${name}/count`)),
  });
  await untilAccepted(() =>
    post(agent, ADMIN_PORT, '/deployments', { uri: `http://127.0.0.1:${SERVICE_PORT}` }),
  );
  await untilAccepted(() => Promise.all(servers.map(() => counters('Counter').count('ready'))));
  return {
    ...counters('Counter'),
    pids: { code: code.pid!, servers: servers.map(({ pid }) => pid!) },
    pages: counters('Page'),
    chats: counters('Chat', { text: CHAT_MESSAGE }),
    order: async (name, request) => JSON.parse(await call(`/Order/${name}/place`, request)),
    async [Symbol.asyncDispose]() {
      for (const child of children) child.kill('SIGKILL');
      // The next server needs the same ports.
      await Promise.all(exits);
      stop();
    },
  };
}

// One Restate server with its defaults, which sync every write, and its service in another process.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { Agent } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { untilAccepted } from '../versus/side.ts';
import { post } from './post.ts';
import { CHAT_MESSAGE, type Counters, type Side } from './side.ts';

/** The network namespace is new, so every port is free. */
const [INGRESS_PORT, ADMIN_PORT, SERVICE_PORT] = [8080, 9070, 9080];

export interface RestatePrograms {
  readonly server: string;
  readonly node: string;
  /** Where the SDK is installed. */
  readonly directory: string;
}

export async function startRestate({ server, node, directory }: RestatePrograms): Promise<Side> {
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
  const children = [start(server), start(node, service, directory, String(SERVICE_PORT))];
  const exits = children.map((child) => once(child, 'exit'));
  const agent = new Agent({ keepAlive: true });
  const stop = (): void => {
    process.off('exit', stop);
    agent.destroy();
    for (const child of children) child.kill('SIGKILL');
    rmSync(cwd, { recursive: true, force: true, maxRetries: 5 });
  };
  process.once('exit', stop);
  const counters = (object: string, body?: object): Counters => ({
    add: (name) => post(agent, INGRESS_PORT, `/${object}/${name}/add`, body),
    count: async (name) => Number(await post(agent, INGRESS_PORT, `/${object}/${name}/count`)),
  });
  await untilAccepted(() =>
    post(agent, ADMIN_PORT, '/deployments', { uri: `http://127.0.0.1:${SERVICE_PORT}` }),
  );
  await untilAccepted(() => counters('Counter').count('ready'));
  return {
    ...counters('Counter'),
    pages: counters('Page'),
    chats: counters('Chat', { text: CHAT_MESSAGE }),
    order: async (name, request) =>
      JSON.parse(await post(agent, INGRESS_PORT, `/Order/${name}/place`, request)),
    async [Symbol.asyncDispose]() {
      for (const child of children) child.kill('SIGKILL');
      // The next server needs the same ports.
      await Promise.all(exits);
      stop();
    },
  };
}

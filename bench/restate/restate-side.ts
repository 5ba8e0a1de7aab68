// One Restate server with its defaults, which sync every write, and the counter's service in another process.
import { execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { untilAccepted } from '../versus/side.ts';
import type { Counters } from './side.ts';

/** The network namespace is new, so every port is free. */
const [INGRESS_PORT, ADMIN_PORT, SERVICE_PORT] = [8080, 9070, 9080];

export interface RestatePrograms {
  readonly server: string;
  readonly node: string;
  /** Where the SDK is installed. */
  readonly directory: string;
}

export async function startRestate({ server, node, directory }: RestatePrograms): Promise<Counters> {
  const cwd = mkdtempSync(join(tmpdir(), 'troupe-bench-restate-'));
  const env = {
    ...process.env,
    RESTATE_LOGGING: 'WARN',
    RESTATE_LOG_FILTER: 'error',
    NODE_CHANNEL_FD: undefined,
  };
  const start = (program: string, ...args: string[]) =>
    spawn(program, args, { cwd, env, stdio: ['ignore', 'ignore', 'inherit'] });
  const service = join(import.meta.dirname, 'counter-service.js');
  const children = [start(server), start(node, service, directory, String(SERVICE_PORT))];
  const agent = new Agent({ keepAlive: true });
  const stop = (): void => {
    agent.destroy();
    for (const child of children) child.kill('SIGKILL');
    rmSync(cwd, { recursive: true, force: true, maxRetries: 5 });
  };
  process.once('exit', stop);
  const call = (name: string, handler: string) => post(agent, INGRESS_PORT, `/Counter/${name}/${handler}`);
  await untilAccepted(() =>
    post(agent, ADMIN_PORT, '/deployments', { uri: `http://127.0.0.1:${SERVICE_PORT}` }),
  );
  await untilAccepted(() => call('ready', 'count'));
  return {
    description: `${String(execFileSync(server, ['--version'])).trim()}, which syncs every write`,
    add: (name) => call(name, 'add'),
    count: async (name) => Number(await call(name, 'count')),
    [Symbol.asyncDispose]: async () => stop(),
  };
}

function post(agent: Agent, port: number, path: string, body?: object): Promise<string> {
  const headers = body && { 'content-type': 'application/json' };
  return new Promise((resolve, reject) => {
    request({ agent, host: '127.0.0.1', port, path, method: 'POST', headers }, (response) => {
      const isOk = response.statusCode! < 300;
      text(response).then(
        (reply) => (isOk ? resolve(reply) : reject(new Error(`${path}: ${reply}`))),
        reject,
      );
    })
      .on('error', reject)
      .end(body && JSON.stringify(body));
  });
}

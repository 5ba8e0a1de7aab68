// The demo's operations on a cluster of `troupe up`: commands in real containers, and SIGKILL for the host's process.
import { text as readText } from 'node:stream/consumers';
import { type Client, clientOf } from '../../client/index.ts';
import { connectWithContext } from '../../daemon/connect.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { roleProcesses } from '../../daemon/supervision/roles.ts';
import type { World } from '../../messaging/ports.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { nameOf } from './application.ts';
import { check, type DemoCluster, type DemoOptions, waitFor } from './context.ts';

export const CLUSTER = 'demo';

export interface Connection extends AsyncDisposable {
  readonly client: Client;
  readonly world: World;
}

export async function connectToDemo(
  directory: string,
  { clock, signal }: Pick<DemoOptions, 'clock' | 'signal'>,
): Promise<Connection> {
  const { world, nats } = await connectWithContext({
    contextFile: statePaths(directory).context,
    name: 'troupe demo',
    clock,
    trace: silentTrace,
    signal,
    withinMs: 5_000,
  });
  const client = clientOf({ ...world, cluster: CLUSTER });
  return { client, world, [Symbol.asyncDispose]: () => client.close().finally(() => nats.close()) };
}

export function realCluster(
  directory: string,
  { client, world }: Connection,
  options: DemoOptions,
): DemoCluster {
  const hostPid = (): number | undefined => roleProcesses(directory).find(({ role }) => role === 'host')?.pid;
  return {
    isSimulated: false,
    client,
    world,
    request: (from, url) => exec(client, from, ['timeout', '3', 'wget', '-qO-', url]),
    async writeFile(pod, path, text) {
      await exec(client, pod, ['sh', '-c', 'echo "$1" > "$2"', 'sh', text, path]);
    },
    async killHost() {
      const killed = hostPid();
      check(killed, 'the host is not running');
      process.kill(killed, 'SIGKILL');
      return waitFor(options, 'the supervisor to restart the host', () => {
        const started = hostPid();
        check(started && started !== killed, 'it has started no process');
        return `the host, process ${killed}, got SIGKILL, and its supervisor started process ${started}`;
      });
    },
  };
}

/** Resolves to the command's output. */
async function exec(client: Client, pod: Pod, command: readonly string[]): Promise<string> {
  await using remote = await client.exec(nameOf(pod), command);
  const [stdout, stderr, code] = await Promise.all([
    readText(remote.stdout),
    readText(remote.stderr),
    remote.exit,
  ]);
  check(code === 0, `"${command.join(' ')}" exited with ${code} in ${nameOf(pod)}: ${stderr.trim()}`);
  return stdout.trim();
}

// Access to a cluster in Docker from this computer: two ports on loopback, with a context file and a kubeconfig.
import { randomInt } from 'node:crypto';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { type Context, saveContext } from '../../daemon/context.ts';
import { logWarnings } from '../../daemon/reporting.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { writeDurably } from '../../messaging/nats-server/durable-file.ts';
import { poll } from '../../messaging/retry.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { DockerCluster } from './cluster.ts';
import { CREDS_FILE, type DockerRecord } from './record.ts';

export type Ports = NonNullable<DockerRecord['ports']>;

export const LOOPBACK = '127.0.0.1';
export const INNER_PORTS: Ports = { nats: 4222, api: 6443 };
/** Below node ports, and below those that Linux and macOS give to outgoing connections. */
const PORT_RANGE = [20_000, 30_000] as const;
const MAX_PORT_TRIALS = 100;
/** An engine in a virtual machine may close a port some time after its container has stopped. */
const RELEASED = { delayMs: 100, withinMs: 5_000 };
const GREETING_TIMEOUT_MS = 2_000;

/** Keeps the earlier ports if they are free. Ports that Docker chooses would change whenever it restarts. */
export async function choosePorts({ record, options }: DockerCluster): Promise<Ports> {
  const { clock, signal } = options;
  const choose = async (earlier: number | undefined, other: number | undefined, clients: string) => {
    if (earlier && (await poll({ ...RELEASED, clock }, signal, () => isFree(earlier)))) return earlier;
    signal.throwIfAborted();
    const port = await freePort([other]);
    if (earlier) logWarnings(options.progress, [`port ${earlier} is in use: ${clients} need port ${port}`]);
    return port;
  };
  const nats = await choose(record.ports?.nats, record.ports?.api, 'saved NATS contexts');
  return { nats, api: await choose(record.ports?.api, nats, 'saved kubeconfigs') };
}

/** Errors: `SETUP`. */
export async function freePort(except: readonly (number | undefined)[]): Promise<number> {
  for (let trial = 0; trial < MAX_PORT_TRIALS; trial += 1) {
    const port = randomInt(...PORT_RANGE);
    if (!except.includes(port) && (await isFree(port))) return port;
  }
  throw new TroupeError('SETUP', `no port between ${PORT_RANGE.join(' and ')} is free on ${LOOPBACK}`);
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().once('error', () => resolve(false));
    server.listen(port, LOOPBACK, () => server.close(() => resolve(true)));
  });
}

/** Docker accepts a connection even if nothing listens in the container, so this waits for the server's greeting. */
export function natsResponds({ nats }: Ports): Promise<boolean> {
  const socket = connect({ host: LOOPBACK, port: nats, timeout: GREETING_TIMEOUT_MS });
  return new Promise<boolean>((resolve) => {
    socket.once('data', () => resolve(true));
    for (const event of ['error', 'close', 'timeout']) socket.on(event, () => resolve(false));
  }).finally(() => socket.destroy());
}

/** Copies the administrator's credentials from the running container. The cluster's keys stay in the volume. */
export async function copyCredentials(cluster: DockerCluster, ports: Ports): Promise<void> {
  const inner = statePaths(cluster.innerDirectory);
  const outer = statePaths(cluster.options.directory);
  const script = 'for file; do cat "$file"; printf "\\0"; done';
  const files = [inner.context, join(inner.nats, CREDS_FILE), inner.kubeconfig];
  const output = await cluster.engine.call(['exec', cluster.name, 'sh', '-c', script, 'sh', ...files]);
  const [context, credentials, kubeconfig] = output.split('\0');
  if (!context || !credentials)
    throw new TroupeError('SETUP', `the cluster in the container ${cluster.name} is not running`);
  const creds = join(outer.directory, CREDS_FILE);
  await writeDurably(creds, credentials);
  const server = `tls://${LOOPBACK}:${ports.nats}`;
  await saveContext(outer.context, { ...(JSON.parse(context) as Context), server, creds });
  // Without one, `troupe up` has warned that the API is not served yet.
  if (kubeconfig)
    await writeDurably(
      outer.kubeconfig,
      kubeconfig.replace(/(?<=\bserver: )\S+/, `https://${LOOPBACK}:${ports.api}`),
    );
}

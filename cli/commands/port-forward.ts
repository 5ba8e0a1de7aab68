// `troupe port-forward`: forwards local ports to a pod, or to a pod of a Service, until Ctrl-C or until the pod
// terminates.

import { forwardConnection } from '../../client/forward/connection.ts';
import { listenAt, type PortListener } from '../../client/forward/listen.ts';
import type { Client } from '../../client/index.ts';
import { sharedAbortController } from '../../messaging/shared-abort.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../schemas/pod/phase.ts';
import { type CommandDefinition, collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';
import { type PortPair, parseListenAddresses, parsePortPairs } from '../forward/ports.ts';
import { translateServicePorts } from '../forward/service-ports.ts';
import { resolvePodArgument, WAIT_FLAG, type WaitFlags } from '../services/pods.ts';
import type { Session } from '../session.ts';

interface ForwardFlags extends WaitFlags {
  readonly address?: string[];
}

export const command: CommandDefinition<ForwardFlags> = {
  declare(command) {
    command
      .argument('[words...]', 'POD or TYPE/NAME, such as svc/web or deploy/web, then the ports')
      .usage('TYPE/NAME [options] [LOCAL_PORT:]REMOTE_PORT [...[LOCAL_PORT_N:]REMOTE_PORT_N]')
      .option(
        '--address <addresses>',
        'addresses to listen on, "localhost" or IPs (default localhost)',
        collectRepeated,
      )
      .option(...WAIT_FLAG)
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # Listen on port 8080 here, forwarding to port 80 of the pod web',
          '  troupe port-forward pod/web 8080:80',
          '  # Listen on a free port',
          '  troupe port-forward web :80',
          '  # Forward to a pod behind port "http" of service web',
          '  troupe port-forward svc/web 8080:http',
        ].join('\n'),
      );
  },
  async run(session, [word, ...specs], flags) {
    if (word === undefined) throw new UsageError('TYPE/NAME and list of ports are required for port-forward');
    if (specs.length === 0) throw new UsageError('at least 1 PORT is required for port-forward');
    const addresses = parseListenAddresses(flags.address ?? ['localhost']);
    const { pod: name, service } = await resolvePodArgument(session, word, 'forward ports of', flags);
    const path = `${session.namespace}/${name}`;
    const client = await session.client();
    const pod = (await client.get('pods', path)) as Pod;
    if (pod.status?.phase !== 'Running') {
      const phase = pod.status?.phase ?? 'Pending';
      throw new UsageError(`unable to forward port because pod is not running. Current status=${phase}`);
    }
    const pairs = parsePortPairs(service ? translateServicePorts(specs, service, pod) : specs, pod);
    const stopped = sharedAbortController();
    const stop = () => stopped.abort();
    session.io.signal.addEventListener('abort', stop);
    const listeners: PortListener[] = [];
    try {
      for (const pair of pairs)
        listeners.push(...(await listen(session, client, path, pair, addresses, stopped.signal)));
      if (listeners.length === 0) {
        const shown = pairs.map(({ local, remote }) => `{${local} ${remote}}`).join(' ');
        throw new UsageError(`unable to listen on any of the requested ports: [${shown}]`);
      }
      return await waitUntilStopped(session, client, pod, stopped.signal);
    } finally {
      stopped.abort();
      session.io.signal.removeEventListener('abort', stop);
      for (const listener of listeners) await listener.close();
    }
  },
};

/** Listens on one port at every address that can be bound. */
async function listen(
  session: Session,
  client: Client,
  path: string,
  { local, remote }: PortPair,
  addresses: readonly string[],
  signal: AbortSignal,
): Promise<PortListener[]> {
  const listeners: PortListener[] = [];
  const failures: string[] = [];
  for (const address of addresses) {
    try {
      // An ephemeral port is chosen once and reused for all addresses.
      const port = local === 0 ? (listeners[0]?.port ?? 0) : local;
      const listener = await listenAt(address, port, (socket) => {
        session.print(`Handling connection for ${listener.port}`);
        const open = () => client.portForward(path, remote, { signal });
        forwardConnection(socket, open, signal).catch((error: unknown) => {
          const text = error instanceof Error ? error.message : String(error);
          if (!signal.aborted)
            session.warn(`error: an error occurred forwarding ${listener.port} -> ${remote}: ${text}`);
        });
      });
      listeners.push(listener);
      session.print(`Forwarding from ${listener.displayAddress} -> ${remote}`);
    } catch (error) {
      failures.push(`unable to create listener: Error ${(error as Error).message}`);
    }
  }
  if (listeners.length === 0) {
    const reason = `Listeners failed to create with the following errors: [${failures.join(' ')}]`;
    session.warn(`Unable to listen on port ${local}: ${reason}`);
  }
  return listeners;
}

/** Resolves on Ctrl-C. Rejects when the pod terminates or its watch fails. */
async function waitUntilStopped(
  session: Session,
  client: Client,
  pod: Pod,
  signal: AbortSignal,
): Promise<number> {
  const { name, namespace = 'default', uid } = pod.metadata;
  const criteria = { namespace, fieldSelector: `metadata.name=${name}`, signal };
  let exists = false;
  for await (const { type, object } of client.watch('pods', criteria)) {
    if (type === 'BOOKMARK') {
      if (!exists) throw lostConnectionError(name, 'it was deleted');
      continue;
    }
    if (object.metadata.name !== name) continue;
    if (type === 'DELETED' || object.metadata.uid !== uid) throw lostConnectionError(name, 'it was deleted');
    const { phase } = (object as Pod).status ?? {};
    if (isTerminalPhase(phase)) throw lostConnectionError(name, `its phase is ${phase}`);
    exists = true;
  }
  return session.io.signal.aborted ? 130 : 0;
}

function lostConnectionError(name: string, reason: string): TroupeError {
  return new TroupeError('STREAM_BROKEN', `lost connection to pod "${name}": ${reason}`);
}

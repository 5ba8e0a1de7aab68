// Resets open TCP connections. It aborts the server's socket, so that the client gets a reset even while it is idle.
// That socket also has the real addresses of a connection through a Service.
import { readlinkSync } from 'node:fs';
import { BlockList } from 'node:net';
import { commandLine } from '../../../messaging/system/processes.ts';
import { runProgram } from '../../../messaging/system/programs.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { type LabPlan, labPaths } from '../plan.ts';
import { initPidOf, processesOf } from '../power.ts';
import { connectedMachines } from '../switch.ts';
import { podAddresses } from './pod-addresses.ts';
import type { Endpoint, PodAddress, Traffic } from './rules.ts';
import { addressText, type OpenSocket, openSockets } from './sockets.ts';

/** The kernel limits the size of a socket filter. */
const SOCKETS_AT_ONCE = 50;

/** Resolves to the number of connections that were reset, without the probes from `gateways`. Errors: `SETUP`. */
export async function resetConnections(
  plan: LabPlan,
  traffic: Traffic,
  gateways: readonly string[],
): Promise<number> {
  const connected = await connectedMachines(plan);
  const nodes = plan.machines.flatMap(({ name, roles }) =>
    roles.includes('node') && connected.includes(name) ? name : [],
  );
  const pods = (await Promise.all(nodes.map((node) => podAddresses(plan, node)))).flat();
  const pids = nodes.flatMap((node) => namespacePids(labPaths(plan.directory).machine(node)));
  const chosen = socketsToAbort(traffic, pods, (await Promise.all(pids.map(openSockets))).flat());
  for (const pid of pids)
    await abort(
      pid,
      chosen.filter((socket) => socket.pid === pid),
    );
  return chosen.filter(
    ({ isAccepted, local, remote }) => !gateways.includes((isAccepted ? remote : local).host),
  ).length;
}

/** One socket of each connection of the traffic: the server's, if it is among `sockets`. Pure. */
export function socketsToAbort(
  { targets, peers, direction, port }: Traffic,
  pods: readonly PodAddress[],
  sockets: readonly OpenSocket[],
): OpenSocket[] {
  const sideOf = (endpoints: readonly Endpoint[]): ((host: string) => boolean) => {
    const list = new BlockList();
    const located = endpoints.flatMap((one): { addresses: readonly string[] }[] =>
      one.kind === 'Node' ? [one] : pods.filter(({ pod }) => pod === one.name),
    );
    for (const [address, bits = 32] of located.flatMap(({ addresses }) =>
      addresses.map((one) => one.split('/')),
    ))
      list.addSubnet(address!, Number(bits));
    return (host) => list.check(host);
  };
  const [isTarget, isPeer] = [sideOf(targets), sideOf(peers ?? [])];
  const eachTarget = targets.map((target) => sideOf([target]));
  const crosses = (near: string, far: string): boolean =>
    peers
      ? isTarget(near) && isPeer(far) && !isTarget(far)
      : eachTarget.some((has) => has(near) && !has(far));
  const served = new Set(
    sockets.flatMap(({ isAccepted, remote }) => (isAccepted ? addressText(remote) : [])),
  );
  return sockets.filter(({ isAccepted, local, remote }) => {
    if (!isAccepted && served.has(addressText(local))) return false;
    const [client, server] = isAccepted ? [remote, local] : [local, remote];
    if (port !== undefined && server.port !== port) return false;
    return (
      (direction !== 'out' && crosses(server.host, client.host)) ||
      (direction !== 'in' && crosses(client.host, server.host))
    );
  });
}

/** One process in each network namespace of the machine. */
function namespacePids(directory: string): number[] {
  const sandboxes = processesOf(directory).filter((pid) => commandLine(pid)[0] === '/pause');
  const byNamespace = new Map<string, number>();
  for (const pid of sandboxes.concat(initPidOf(directory) ?? [])) {
    try {
      byNamespace.set(readlinkSync(`/proc/${pid}/ns/net`), pid);
    } catch {
      // The process has exited.
    }
  }
  return [...byNamespace.values()];
}

async function abort(pid: number, sockets: readonly OpenSocket[]): Promise<void> {
  if (sockets.length === 0) return;
  const filterOf = ({ local, remote }: OpenSocket) =>
    `( src ${addressText(local)} and dst ${addressText(remote)} )`;
  const filters = sockets.map(filterOf);
  let problem = '';
  for (let at = 0; at < filters.length; at += SOCKETS_AT_ONCE) {
    const filter = filters.slice(at, at + SOCKETS_AT_ONCE).join(' or ');
    const { stderr } = await runProgram('nsenter', [
      '-t',
      `${pid}`,
      '-n',
      'ss',
      '--kill',
      '--tcp',
      '--numeric',
      filter,
    ]);
    problem ||= stderr.trim();
  }
  // `ss` reports no error if the kernel cannot abort sockets.
  const aborted = new Set(filters);
  if ((await openSockets(pid)).some((socket) => aborted.has(filterOf(socket))))
    throw new TroupeError(
      'SETUP',
      `cannot reset connections: ${problem || 'the kernel needs CONFIG_INET_DIAG_DESTROY'}`,
    );
}

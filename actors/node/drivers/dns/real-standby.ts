// Finds and stops a node's standby DNS server, the process that has port 53 between two agents.
// daemon/dns-standby/main.ts is its program.
import { basename } from 'node:path';
import type { Clock } from '../../../../messaging/ports.ts';
import type { DnsSockets } from '../../ports/dns-sockets.ts';
import { allProcesses, commandLine, killAndWait } from '../runtime/processes.ts';

export const STANDBY_PROGRAM = 'dns-standby.js';
const EXIT_MS = 5_000;

/** The program's first argument is the node's bridge, whose name is unique on a computer. */
export function standbyProcesses(bridge: string): number[] {
  return allProcesses().filter((pid) => {
    const [, program = '', first] = commandLine(pid);
    return basename(program) === STANDBY_PROGRAM && first === bridge;
  });
}

export async function stopStandby(bridge: string, clock: Clock): Promise<void> {
  await killAndWait(standbyProcesses(bridge), clock, EXIT_MS);
}

/** Returns sockets that stop the standby just before they listen. */
export function replacingStandby(sockets: DnsSockets, bridge: string, clock: Clock): DnsSockets {
  return {
    exchange: (request) => sockets.exchange(request),
    async listen(...args) {
      await stopStandby(bridge, clock);
      return sockets.listen(...args);
    },
  };
}

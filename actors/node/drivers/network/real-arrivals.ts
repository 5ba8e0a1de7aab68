// Connections that a pod has not taken yet, as the kernel knows them: those that wait at its listening sockets, those
// half open, and those it had no room for. Of the last the pod's own side knows only that there were some: their
// clients go on asking, and are found among the flows of the node.
import { readFile } from 'node:fs/promises';
import type { Arrivals } from '../../ports/arrivals.ts';
import { runProgram } from '../runtime/programs.ts';
import type { Run } from './real-routes.ts';

/** States of a socket in /proc/net/tcp. */
const HALF_OPEN = '03';
const LISTENING = '0A';

/** How many seconds the kernel remembers somebody who asks for a connection. */
const ASKING = '/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_syn_sent';
/** Who still asks has done so within so many seconds: the pauses between grow to 8 s in a quarter of a minute. */
const STILL = 10;

/** Seconds left, state, and the client's address and port as the pod sees them. */
const FLOW = /^tcp\s+\d+ (\d+) (\w+) .*?\bsrc=.*?\bsrc=\S+ dst=(\S+) sport=\d+ dport=(\d+)/;

export function realArrivals(run: Run = runProgram): Arrivals {
  return {
    async areAwaited({ ip, pid }) {
      const read = (name: string) => readFile(`/proc/${pid}/net/${name}`, 'utf8').catch(() => '');
      const [four, six, counters] = await Promise.all(['tcp', 'tcp6', 'netstat'].map(read));
      const sockets = `${four}${six}`;
      if (hasWaiting(sockets)) return true;
      if (refusedIn(counters!) === 0) return false;
      const { stdout: seconds } = await run('cat', [ASKING]);
      const { stdout: flows } = await run('conntrack', ['-L', '-p', 'tcp', '--reply-src', ip]);
      return hasUnheard({ flows, sockets, stillFrom: Number(seconds) - STILL });
    },
  };
}

/** Whether a listening socket has connections that nobody has accepted, or one is half open. */
export function hasWaiting(sockets: string): boolean {
  return sockets.split('\n').some((line) => {
    const [, , , state, queues = ''] = line.trim().split(/\s+/);
    // What a listening socket has received is its connections.
    return state === HALF_OPEN || (state === LISTENING && Number.parseInt(queues.split(':')[1]!, 16) > 0);
  });
}

/** How often there was no room for a connection, since the pod has its network. */
export function refusedIn(counters: string): number {
  const [names = [], values = []] = counters
    .split('\n')
    .filter((line) => line.startsWith('TcpExt:'))
    .map((line) => line.split(' '));
  return Number(values[names.indexOf('ListenDrops')] ?? 0);
}

export interface Flows {
  /** As conntrack(8) lists them. */
  readonly flows: string;
  /** As the pod's own tables have them. */
  readonly sockets: string;
  /** Who asks for a connection and is remembered for fewer seconds than this has given up. */
  readonly stillFrom: number;
}

/** Whether somebody asks for a connection, or believes to have one, of which the pod has no socket. */
export function hasUnheard({ flows, sockets, stillFrom }: Flows): boolean {
  return flows.split('\n').some((line) => {
    const [, left, state = '', address = '', port = ''] = FLOW.exec(line) ?? [];
    if (state === 'SYN_SENT') return Number(left) >= stillFrom;
    return state === 'ESTABLISHED' && !sockets.includes(`${asInTable(address)}:${hex(port, 4)} `);
  });
}

/** Addresses stand there with their last byte first, also those of IPv4 in IPv6. */
function asInTable(address: string): string {
  return address
    .split('.')
    .reverse()
    .map((byte) => hex(byte, 2))
    .join('');
}

function hex(decimal: string, digits: number): string {
  return Number(decimal).toString(16).toUpperCase().padStart(digits, '0');
}

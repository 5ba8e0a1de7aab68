// Detects connections that a pod has not accepted yet: those in an accept queue, those half open, and those dropped
// because the queue was full. The pod's network namespace only counts drops, so the clients that still retry are found
// in the node's conntrack table.
import { readFile } from 'node:fs/promises';
import type { PendingConnections } from '../../actors/node/ports/pending-connections.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import type { Run } from './real-routes.ts';

/** States of a socket in /proc/net/tcp. */
const HALF_OPEN = '03';
const LISTENING = '0A';

/** The conntrack timeout of a SYN_SENT entry, in seconds. */
const SYN_SENT_TIMEOUT_SYSCTL = '/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_syn_sent';
/** A client that still retries has sent a SYN within this many seconds. Its backoff reaches 8 s after 15 s. */
const RETRY_WINDOW_SECONDS = 10;

/** Captures the remaining seconds, the state, and the client's address and port as the pod sees them. */
const FLOW = /^tcp\s+\d+ (\d+) (\w+) .*?\bsrc=.*?\bsrc=\S+ dst=(\S+) sport=\d+ dport=(\d+)/;

export function realPendingConnections(run: Run = runProgram): PendingConnections {
  return {
    async hasPending({ ip, pid }) {
      const read = (name: string) => readFile(`/proc/${pid}/net/${name}`, 'utf8').catch(() => '');
      const [four, six, counters] = await Promise.all(['tcp', 'tcp6', 'netstat'].map(read));
      const sockets = `${four}${six}`;
      if (hasUnacceptedConnections(sockets)) return true;
      if (parseListenDrops(counters!) === 0) return false;
      const { stdout: seconds } = await run('cat', [SYN_SENT_TIMEOUT_SYSCTL]);
      const { stdout: flows } = await run('conntrack', ['-L', '-p', 'tcp', '--reply-src', ip]);
      return hasDroppedClients({
        flows,
        sockets,
        minRemainingSeconds: Number(seconds) - RETRY_WINDOW_SECONDS,
      });
    },
  };
}

/** Whether a listening socket has unaccepted connections, or a connection is half open. */
export function hasUnacceptedConnections(sockets: string): boolean {
  return sockets.split('\n').some((line) => {
    const [, , , state, queues = ''] = line.trim().split(/\s+/);
    // For a listening socket, the receive queue is the accept queue.
    return state === HALF_OPEN || (state === LISTENING && Number.parseInt(queues.split(':')[1]!, 16) > 0);
  });
}

/** Returns how many connections the pod's listeners have dropped since its network namespace was created. */
export function parseListenDrops(counters: string): number {
  const [names = [], values = []] = counters
    .split('\n')
    .filter((line) => line.startsWith('TcpExt:'))
    .map((line) => line.split(' '));
  return Number(values[names.indexOf('ListenDrops')] ?? 0);
}

export interface ConnectionTables {
  /** The output of conntrack(8). */
  readonly flows: string;
  /** The pod's /proc/net/tcp and /proc/net/tcp6. */
  readonly sockets: string;
  /** A SYN_SENT entry with fewer remaining seconds belongs to a client that has given up. */
  readonly minRemainingSeconds: number;
}

/** Whether a client is still connecting, or has an established flow for which the pod has no socket. */
export function hasDroppedClients({ flows, sockets, minRemainingSeconds }: ConnectionTables): boolean {
  return flows.split('\n').some((line) => {
    const [, left, state = '', address = '', port = ''] = FLOW.exec(line) ?? [];
    if (state === 'SYN_SENT') return Number(left) >= minRemainingSeconds;
    return state === 'ESTABLISHED' && !sockets.includes(`${toProcAddress(address)}:${hex(port, 4)} `);
  });
}

/** /proc/net/tcp prints addresses in reverse byte order, including IPv4-mapped ones. */
function toProcAddress(address: string): string {
  return address
    .split('.')
    .reverse()
    .map((byte) => hex(byte, 2))
    .join('');
}

function hex(decimal: string, digits: number): string {
  return Number(decimal).toString(16).toUpperCase().padStart(digits, '0');
}

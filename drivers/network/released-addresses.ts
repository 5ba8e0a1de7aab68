// Rejects TCP traffic to released pod IPs until they are allocated again. Without a reset, a connected client would
// retransmit for minutes. Conntrack also keeps the entry longer than the client does, so a new connection from the same
// source port would be routed to the dead address. The allocated IPs are read from the files of the host-local CNI
// plugin.
import { type FSWatcher, watch } from 'node:fs';
import { mkdir, readdir } from 'node:fs/promises';
import { isIPv4 } from 'node:net';
import type { Clock, Timer, Trace } from '../../messaging/ports.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { ChangeSignal } from '../files/change-signal.ts';
import { ipamDir } from './cni.ts';
import type { Run } from './real-routes.ts';

/** How long a released IP is rejected: as long as a TCP client keeps retransmitting. */
const REJECT_TIMEOUT = '16m';
/** Interval for rewriting the table, in case another program flushed the ruleset. */
const RESYNC_MS = 10_000;
/** Interval after a failure, or when the directory cannot be watched. */
const RETRY_MS = 1_000;
/**
 * Releases this soon after a write share the next one, because each start of nft blocks the agent. A client that is
 * missed meanwhile retransmits. A rejected IP that is allocated again never waits.
 */
const BATCH_MS = 500;

export interface ReleasedAddressesOptions {
  /** The node's private CNI directory. */
  readonly directory: string;
  readonly bridge: string;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly signal: AbortSignal;
  /** Default: runs programs in the network namespace of this process. */
  readonly run?: Run;
}

/** Runs until `signal` is aborted, and leaves the rules installed. Rejects only if the directory cannot be created. */
export async function rejectReleasedAddresses(options: ReleasedAddressesOptions): Promise<void> {
  const { directory, bridge, clock, trace, signal, run = runProgram } = options;
  const folder = ipamDir(directory, bridge);
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const changeSignal = new ChangeSignal(signal);
  const watcher = tryWatch(folder, () => changeSignal.notify());
  let next: Timer | undefined;
  let allocated: readonly string[] = [];
  const rejected = new Set<string>();
  /** The released IPs that are not rejected yet. */
  let released: readonly string[] = [];
  let batchEndsAt = 0;
  let isDue = true;
  let lastError = '';
  const writeAfter = (delayMs: number): void => {
    next?.cancel();
    next = clock.after(delayMs, () => {
      isDue = true;
      changeSignal.notify();
    });
  };
  for await (const _ of changeSignal.notifications()) {
    try {
      const now = (await readdir(folder)).filter(isIPv4);
      released = [...released, ...allocated].filter((ip) => !now.includes(ip));
      allocated = now;
      if (!isDue && !now.some((ip) => rejected.has(ip))) {
        if (released.length > 0) writeAfter(Math.max(0, batchEndsAt - clock.monotonic()));
        continue;
      }
      const { exitCode, stderr } = await run(
        'nft',
        ['-f', '-'],
        releasedAddressScript(bridge, released, now),
      );
      if (exitCode !== 0) throw new TroupeError('SETUP', stderr.trim());
      for (const ip of released) rejected.add(ip);
      for (const ip of now) rejected.delete(ip);
      released = [];
      batchEndsAt = clock.monotonic() + BATCH_MS;
      isDue = false;
      lastError = '';
    } catch (error) {
      if (lastError !== String(error)) trace.log('warn', REJECT_RULES_FAILED, { error: String(error) });
      lastError = String(error);
    }
    writeAfter(watcher && lastError === '' ? RESYNC_MS : RETRY_MS);
  }
  next?.cancel();
  watcher?.close();
}

export const REJECT_RULES_FAILED = 'failed to install reject rules for released pod IPs';

/** Returns undefined if the watch fails, such as at the inotify limit. */
function tryWatch(folder: string, onChange: () => void): FSWatcher | undefined {
  try {
    return watch(folder, onChange).on('error', onChange);
  } catch {
    return undefined;
  }
}

export function releasedAddressTable(bridge: string): string {
  return `${bridge}-left`;
}

/**
 * Returns the script that adds released IPs to the reject set and removes allocated ones. It also recreates the table
 * and chains, so it works from any previous state.
 */
export function releasedAddressScript(
  bridge: string,
  released: readonly string[],
  allocated: readonly string[],
): string {
  const table = `ip ${releasedAddressTable(bridge)}`;
  const rejectChain = (chain: string, hook: string) => [
    `add chain ${table} ${chain} { type filter hook ${hook} priority filter; }`,
    `flush chain ${table} ${chain}`,
    `add rule ${table} ${chain} ip daddr @addresses meta l4proto tcp reject with tcp reset`,
  ];
  const change = (verb: string, all: readonly string[]) =>
    all.length === 0 ? [] : [`${verb} element ${table} addresses { ${all.join(', ')} }`];
  const lines = [
    `add table ${table}`,
    `add set ${table} addresses { type ipv4_addr; flags timeout; timeout ${REJECT_TIMEOUT}; }`,
    ...rejectChain('from-others', 'forward'),
    ...rejectChain('from-node', 'output'),
    // Add the allocated IPs first, because deleting a missing element fails.
    ...change('add', [...released, ...allocated]),
    ...change('delete', allocated),
  ];
  return `${lines.join('\n')}\n`;
}

// Addresses that pods have left. Nobody answers there, so who is still connected would go on asking for minutes; and
// the kernel remembers such a connection longer than its client does: another one from the same port would be led to
// the same address, and be lost. So the node says at each of them that nobody listens, until a pod has it again. Which
// addresses pods have is told by the files that the CNI plugin host-local keeps.
import { type FSWatcher, watch } from 'node:fs';
import { mkdir, readdir } from 'node:fs/promises';
import { isIPv4 } from 'node:net';
import type { Clock, Timer, Trace } from '../../../../messaging/ports.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { Bell } from '../files/bell.ts';
import { runProgram } from '../runtime/programs.ts';
import { ipamDir } from './cni.ts';
import type { Run } from './real-routes.ts';

/** As long as a client goes on asking where nobody answers. */
const REFUSED = '16m';
/** Somebody may have emptied the packet filter. */
const LOOK_MS = 10_000;
/** After a failure, and where changes are not told. */
const AGAIN_MS = 1_000;

export interface LeftAddressesOptions {
  /** The node's private directory for CNI. */
  readonly directory: string;
  readonly bridge: string;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly signal: AbortSignal;
  /** Default: in the network namespace of this process. */
  readonly run?: Run;
}

/** Goes on until `signal` is aborted; the kernel's part stays. Errors: those of making the folder. */
export async function refuseWhereLeft(options: LeftAddressesOptions): Promise<void> {
  const { directory, bridge, clock, trace, signal, run = runProgram } = options;
  const folder = ipamDir(directory, bridge);
  await mkdir(folder, { recursive: true, mode: 0o700 });
  const bell = new Bell(signal);
  const watcher = watched(folder, () => bell.ring());
  let next: Timer | undefined;
  let taken: readonly string[] = [];
  const refused = new Set<string>();
  let isDue = true;
  let trouble = '';
  for await (const _ of bell.rings()) {
    try {
      const now = (await readdir(folder)).filter(isIPv4);
      const left = taken.filter((ip) => !now.includes(ip));
      // The files change several times with each pod.
      if (!isDue && left.length === 0 && !now.some((ip) => refused.has(ip))) {
        taken = now;
        continue;
      }
      const { exitCode, stderr } = await run('nft', ['-f', '-'], tableText(bridge, left, now));
      if (exitCode !== 0) throw new TroupeError('SETUP', stderr.trim());
      for (const ip of left) refused.add(ip);
      for (const ip of now) refused.delete(ip);
      taken = now;
      isDue = false;
      trouble = '';
    } catch (error) {
      if (trouble !== String(error)) trace.log('warn', NOT_REFUSED, { error: String(error) });
      trouble = String(error);
    }
    next?.cancel();
    next = clock.after(watcher && trouble === '' ? LOOK_MS : AGAIN_MS, () => {
      isDue = true;
      bell.ring();
    });
  }
  next?.cancel();
  watcher?.close();
}

export const NOT_REFUSED = 'failed to install reject rules for released pod IPs';

/** Undefined where too much is watched already. */
function watched(folder: string, onChange: () => void): FSWatcher | undefined {
  try {
    return watch(folder, onChange).on('error', onChange);
  } catch {
    return undefined;
  }
}

/** The table's name. */
export function leftTable(bridge: string): string {
  return `${bridge}-left`;
}

/**
 * What is refused by now stays so, but for the addresses that pods have. All of it is said each time, so that it does
 * not matter what there was.
 */
function tableText(bridge: string, left: readonly string[], taken: readonly string[]): string {
  const table = `ip ${leftTable(bridge)}`;
  const refusing = (chain: string, hook: string) => [
    `add chain ${table} ${chain} { type filter hook ${hook} priority filter; }`,
    `flush chain ${table} ${chain}`,
    `add rule ${table} ${chain} ip daddr @addresses meta l4proto tcp reject with tcp reset`,
  ];
  const change = (verb: string, all: readonly string[]) =>
    all.length === 0 ? [] : [`${verb} element ${table} addresses { ${all.join(', ')} }`];
  const lines = [
    `add table ${table}`,
    `add set ${table} addresses { type ipv4_addr; flags timeout; timeout ${REFUSED}; }`,
    ...refusing('from-others', 'forward'),
    ...refusing('from-node', 'output'),
    // What is to be taken out has to be there.
    ...change('add', [...left, ...taken]),
    ...change('delete', taken),
  ];
  return `${lines.join('\n')}\n`;
}

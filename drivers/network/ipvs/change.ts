// Computes the `ipvsadm -R` commands that turn the current virtual services into the desired ones. IPVS has no
// transactions, so additions come before removals, and a Service that has endpoints is never left without a target.
// Pure. `how` is the scheduler of a virtual service with its options, and `busy` lists the targets that have
// connections.
import type { VirtualService, VirtualServices } from './virtual-services.ts';

const NONE: VirtualService = { how: '', targets: new Map() };

/**
 * Returns the desired virtual services plus the targets that are still draining. A removed TCP target first gets weight
 * 0, and is deleted once it has no connections. UDP has no connection end to wait for, so its clients are rerouted
 * immediately.
 */
export function withDrainingTargets(
  current: VirtualServices,
  desired: VirtualServices,
  busy: ReadonlySet<string>,
): VirtualServices {
  const all = new Map(desired);
  for (const [key, { how, targets }] of current) {
    // The `dh` scheduler rejects the clients of a target with weight 0.
    if (!key.startsWith('tcp ') || how.startsWith('dh')) continue;
    const now = desired.get(key);
    // If the Service itself is deleted, no new connection can be in flight to its targets.
    const isBusy = (target: string, weight: number) =>
      (now !== undefined && weight > 0) || busy.has(`${key} ${target}`);
    const draining = [...targets].filter(
      ([target, weight]) => !now?.targets.has(target) && isBusy(target, weight),
    );
    if (draining.length === 0) continue;
    const drained = draining.map(([target]) => [target, 0] as const);
    all.set(key, { how: now?.how ?? how, targets: new Map([...(now?.targets ?? []), ...drained]) });
  }
  return all;
}

/** Returns an empty string if nothing differs. */
export function ipvsChangeScript(current: VirtualServices, desired: VirtualServices): string {
  const additions: string[] = [];
  const removals: string[] = [];
  for (const [key, { how, targets }] of desired) {
    const at = serviceArguments(key);
    const before = current.get(key);
    if (before?.how !== how) additions.push(`${before ? '-E' : '-A'} ${at} ${schedulerArguments(how)}`);
    for (const [target, weight] of targets) {
      const former = before?.targets.get(target);
      if (former === weight) continue;
      const line = `${former === undefined ? '-a' : '-e'} ${at} -r ${target} -m -w ${weight}`;
      (weight > 0 ? additions : removals).push(line);
    }
    for (const target of (before ?? NONE).targets.keys()) {
      if (!targets.has(target)) removals.push(`-d ${at} -r ${target}`);
    }
  }
  for (const key of current.keys()) if (!desired.has(key)) removals.push(`-D ${serviceArguments(key)}`);
  return [...additions, ...removals].map((line) => `${line}\n`).join('');
}

function serviceArguments(key: string): string {
  const [protocol, at] = key.split(' ');
  return `${protocol === 'tcp' ? '-t' : '-u'} ${at}`;
}

/** `sh (sh-fallback) persistent 600` → `-s sh -b sh-fallback -p 600`. */
function schedulerArguments(how: string): string {
  const [, scheduler, flags, seconds] = /^(\S+)(?: \((\S+)\))?(?: persistent (\d+))?/.exec(how)!;
  return [`-s ${scheduler}`, flags && `-b ${flags}`, seconds && `-p ${seconds}`].filter(Boolean).join(' ');
}

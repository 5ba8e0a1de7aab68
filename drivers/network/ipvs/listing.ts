// Parses the output of `ipvsadm -L -n`: virtual services, their targets and each target's connection count. Pure.
import type { VirtualService } from './virtual-services.ts';

export interface IpvsListing {
  readonly virtuals: ReadonlyMap<string, VirtualService>;
  /** Targets that have connections, as `tcp 10.96.0.20:80 10.244.1.2:8080`. */
  readonly busy: ReadonlySet<string>;
}

const SERVICE = /^(TCP|UDP) +(\S+) (.+?) *$/;
const TARGET = /^ +-> (\S+) +Masq +(\d+) +(\d+) +(\d+)/;

/** Whether any virtual service exists, regardless of its owner. */
export function hasVirtualServices(text: string): boolean {
  return /^(TCP|UDP|SCTP|FWM) /m.test(text);
}

/** Ignores firewall-mark services and targets that do not use NAT, since Troupe creates neither. */
export function parseIpvsListing(text: string): IpvsListing {
  const virtuals = new Map<string, VirtualService>();
  const busy = new Set<string>();
  let key = '';
  let targets = new Map<string, number>();
  for (const line of text.split('\n')) {
    const [, protocol, at, how] = SERVICE.exec(line) ?? [];
    if (protocol !== undefined) {
      key = `${protocol.toLowerCase()} ${at}`;
      targets = new Map();
      virtuals.set(key, { how: how!, targets });
    }
    const [, target, weight, active, inactive] = TARGET.exec(line) ?? [];
    if (target === undefined) continue;
    targets.set(target, Number(weight));
    if (Number(active) + Number(inactive) > 0) busy.add(`${key} ${target}`);
  }
  return { virtuals, busy };
}

// The node's address in its pod CIDR: the first one, which the host-local plugin assigns to the bridge. Pure.
import { TroupeError } from './errors.ts';

/** `10.244.1.0/24` → `10.244.1.1/24`. Errors: `SETUP`. */
export function gatewayOf(podCIDR: string): string {
  const found = /^(\d+\.\d+\.\d+)\.(\d+)\/(\d+)$/.exec(podCIDR);
  if (!found) throw new TroupeError('SETUP', `"${podCIDR}" is not a valid pod CIDR`);
  return `${found[1]}.${Number(found[2]) + 1}/${found[3]}`;
}

/** `10.244.1.0/24` → `10.244.1.1`. */
export function gatewayAddress(podCIDR: string): string {
  return gatewayOf(podCIDR).replace(/\/.*$/, '');
}

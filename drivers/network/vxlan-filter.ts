// The nftables table that keeps a cluster's VXLAN inside the node's tunnel. VXLAN has no authentication, and the kernel
// listens for it on all addresses. Pure.

import type { PodRoute } from '../../actors/node/ports/routes.ts';
import { VXLAN_PORT } from '../../actors/node/ports/routes.ts';
import { contains } from '../../schemas/ipv4-range.ts';
import { deleteTableScript } from './nftables/remove-table.ts';

/** The VNI, as its offset from the UDP header and its length, in bits. */
const VNI = '@th,96,24';

/** A node outside the tunnel's subnet may be behind another interface, so the one that leads to it is accepted. */
export function vxlanFilterScript(
  table: string,
  id: number,
  tunnel: { readonly device: string; readonly segment: string },
  routes: readonly PodRoute[],
): string {
  const outside = new Set(
    routes.map(({ via }) => via).filter((via) => !contains(tunnel.segment, `${via}/32`)),
  );
  const rule = `add rule ip ${table} input udp dport ${VXLAN_PORT} ${VNI} ${id} iifname != "${tunnel.device}"`;
  const lines = [
    `add table ip ${table}`,
    `add chain ip ${table} input { type filter hook input priority filter; }`,
    ...(outside.size > 0
      ? [`${rule} ip saddr { ${[...outside].join(', ')} } fib saddr . iif oif exists accept`]
      : []),
    `${rule} counter drop`,
  ];
  return `${deleteTableScript(table)}${lines.join('\n')}\n`;
}

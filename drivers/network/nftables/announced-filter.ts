// Restricts a load balancer IP to its Service. The computer's own servers that listen on all addresses, such as sshd,
// would otherwise be reachable there, so traffic that no Service routed is rejected. The rules have their own table,
// because the address stays on the computer while it is announced, in any proxy mode. Pure.
import { deleteTableScript } from './remove-table.ts';

/** Returns the script that replaces the table, or deletes it if there are no addresses. */
export function announcedAddressScript(bridge: string, addresses: readonly string[]): string {
  const table = `${bridge}-held`;
  const none = deleteTableScript(table);
  if (addresses.length === 0) return none;
  // IPVS takes its packets at priority 99, before this chain.
  return `${none}table ip ${table} {
  set addresses { type ipv4_addr; elements = { ${addresses.join(', ')} } }
  chain refuse-others {
    type filter hook input priority 110; policy accept;
    ct state new ip daddr @addresses meta l4proto tcp reject with tcp reset
    ct state new ip daddr @addresses meta l4proto udp reject
  }
}
`;
}

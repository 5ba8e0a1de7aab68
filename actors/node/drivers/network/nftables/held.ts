// At the address of a load balancer a machine answers for its Service alone. Servers of its own that listen everywhere,
// sshd for one, would be reached there, too: what no Service has led elsewhere is refused. In a table of its own, since
// the address is the machine's for as long as it answers for it, whatever leads the Service. Pure.
import { noTable } from './remove-table.ts';

/** The table in the place of whatever is there; gone when there is nothing to refuse. */
export function heldText(bridge: string, addresses: readonly string[]): string {
  const table = `${bridge}-held`;
  const none = noTable(table);
  if (addresses.length === 0) return none;
  // ip_vs takes its own packets at 99, before they get here.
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

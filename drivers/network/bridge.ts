// Creates a node's bridge as soon as its pod CIDR is known, instead of with the first pod. The bridge's route shows
// other clusters on this computer that the CIDR is in use. The CNI bridge plugin reuses the bridge, and cni.ts removes
// it.

import { runProgram } from '../../messaging/system/programs.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { gatewayOf } from '../../schemas/pod-gateway.ts';
import { BRIDGE_NETFILTER_SETTINGS } from './bridge-netfilter.ts';
import type { Run } from './real-routes.ts';

/** Idempotent, and safe while the CNI plugin creates the same bridge for a restarted pod. Errors: `SETUP`. */
export async function ensureBridge(
  { bridge, podCIDR }: { bridge: string; podCIDR: string },
  run: Run = runProgram,
): Promise<void> {
  const ip = (...args: string[]) => runIp(args, run);
  await ensureBridgeDevice(bridge, run);
  const gateway = gatewayOf(podCIDR);
  await ip('address', 'replace', gateway, 'dev', bridge);
  // Remove addresses of a former pod CIDR. It may belong to another node now, whose pods would be unreachable.
  for (const former of parseAddresses(await ip('-j', '-4', 'address', 'show', 'dev', bridge))) {
    if (former !== gateway) await ip('address', 'delete', former, 'dev', bridge);
  }
  // Pin the MAC address. Otherwise it changes as pods attach and detach, and the remaining pods keep stale ARP entries.
  const [link] = JSON.parse(await ip('-j', 'link', 'show', 'dev', bridge)) as { address: string }[];
  await ip('link', 'set', 'dev', bridge, ...(link ? ['address', link.address] : []), 'up');
}

/** Creates the bridge without an address, and lets it pass its packets to nftables. Idempotent. Errors: `SETUP`. */
export async function ensureBridgeDevice(bridge: string, run: Run): Promise<void> {
  const exists = async () => (await run('ip', ['link', 'show', 'dev', bridge])).exitCode === 0;
  if (!(await exists())) {
    await runIp(['link', 'add', 'name', bridge, 'type', 'bridge'], run).catch(async (error: unknown) => {
      if (!(await exists())) throw error;
    });
  }
  await runIp(['link', 'set', 'dev', bridge, 'type', 'bridge', ...BRIDGE_NETFILTER_SETTINGS], run);
}

async function runIp(args: readonly string[], run: Run): Promise<string> {
  const { exitCode, stdout, stderr } = await run('ip', args);
  if (exitCode !== 0) throw new TroupeError('SETUP', `ip ${args.join(' ')}: ${stderr.trim()}`);
  return stdout;
}

function parseAddresses(listing: string): string[] {
  const links = JSON.parse(listing) as { addr_info?: { local: string; prefixlen: number }[] }[];
  return links.flatMap(({ addr_info = [] }) =>
    addr_info.map(({ local, prefixlen }) => `${local}/${prefixlen}`),
  );
}

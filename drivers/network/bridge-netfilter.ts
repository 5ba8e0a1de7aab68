// Passes the packets between the pods of one bridge to nftables, which needs the kernel module br_netfilter.
// The node turns it on for its own bridge, so it neither changes nor depends on the computer's `net.bridge` sysctls.
import type { Run } from './real-routes.ts';

/** This file exists while the module is loaded. */
export const BRIDGE_NETFILTER_SYSCTL = '/proc/sys/net/bridge/bridge-nf-call-iptables';
const MODULE = 'br_netfilter';

/** The settings as `ip link set … type bridge` takes them, and as `ip -details link show` prints them. */
export const BRIDGE_NETFILTER_SETTINGS = ['nf_call_iptables', '1', 'nf_call_ip6tables', '1'];

/** Resolves to false if the module is not loaded and cannot be. */
export async function loadBridgeNetfilter(run: Run): Promise<boolean> {
  const isLoaded = async () => (await run('cat', [BRIDGE_NETFILTER_SYSCTL])).stdout !== '';
  if (await isLoaded()) return true;
  // A container has neither modprobe nor the modules. Asked for an unknown interface, the kernel loads the module of
  // that name itself, if the caller has CAP_SYS_MODULE.
  if ((await run('modprobe', ['--quiet', MODULE])).exitCode !== 0)
    await run('ip', ['link', 'show', 'dev', MODULE]);
  return isLoaded();
}

export async function hasBridgeNetfilterSettings(bridge: string, run: Run): Promise<boolean> {
  const { stdout } = await run('ip', ['-details', 'link', 'show', 'dev', bridge]);
  return stdout.includes(BRIDGE_NETFILTER_SETTINGS.join(' '));
}

// Checks the kernel's support for the pod network and for Services.
import { BRIDGE_NETFILTER_SYSCTL } from '../../drivers/network/bridge-netfilter.ts';
import { type Check, type ComputerProbe, ok, warning } from './check.ts';

export async function bridgeFilterCheck(probe: ComputerProbe): Promise<Check> {
  if ((await probe.read(BRIDGE_NETFILTER_SYSCTL)) !== undefined)
    return ok('bridge-nf', 'br_netfilter is loaded');
  if ((await probe.run('modprobe', ['-n', '-q', 'br_netfilter'])).exitCode === 0)
    return ok('bridge-nf', 'br_netfilter is not loaded; a node loads it when it starts');
  return warning(
    'bridge-nf',
    'br_netfilter is not loaded, and modprobe does not find it: pods with a NetworkPolicy cannot start',
    "install the kernel's modules, and run modprobe br_netfilter",
  );
}

export async function forwardingCheck(probe: ComputerProbe): Promise<Check> {
  const isOn = (await probe.read('/proc/sys/net/ipv4/ip_forward'))?.trim() === '1';
  return ok('ip_forward', isOn ? 'on' : 'off; troupe up enables it and troupe down restores it');
}

/** Without IPVS, nftables proxies Services. */
export async function ipvsCheck(probe: ComputerProbe): Promise<Check> {
  const isLoaded = (await probe.read('/proc/net/ip_vs')) !== undefined;
  const isModule = isLoaded || (await probe.run('modprobe', ['-n', '-q', 'ip_vs'])).exitCode === 0;
  if (!isModule)
    return ok('ip_vs', 'not in the kernel: Services use nftables, and --proxy-mode ipvs is unavailable');
  const isReady = (await probe.program('ipvsadm')) !== undefined;
  if (!isReady) return ok('ip_vs', 'in the kernel, but ipvsadm is missing: Services use nftables');
  return ok('ip_vs', 'in the kernel: one node on this machine can use --proxy-mode ipvs');
}

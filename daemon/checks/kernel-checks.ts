// Checks the kernel's support for the pod network and for Services.
import { type Check, type ComputerProbe, ok } from './check.ts';

export async function bridgeFilterProblem(probe: ComputerProbe): Promise<string | undefined> {
  const setting = await probe.read('/proc/sys/net/bridge/bridge-nf-call-iptables');
  return setting?.trim() === '1' ? undefined : 'bridged packets bypass the packet filter';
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

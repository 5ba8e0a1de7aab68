// The demo for computers that cannot run containers: the same manifest on an in-process cluster with a simulated node.

import type { ComputerProbe } from '../../daemon/checks/check.ts';
import { startCluster } from '../../library/cluster.ts';
import { computerChecks } from '../doctor/computer-checks.ts';
import { type DemoStepOptions, runDemoSteps } from './steps.ts';

/** The checks of `troupe doctor` without which no container starts. */
const REQUIRED_CHECKS = [
  'root',
  'cgroups',
  'nats-server',
  'containerd',
  'runc',
  'containernetworking-plugins',
  'nftables',
];

/** Returns why this computer cannot run containers, or undefined if it can. */
export async function containerProblem(
  probe: ComputerProbe,
  platform: string,
  uid: number | undefined,
): Promise<string | undefined> {
  if (platform !== 'linux') return 'they need Linux';
  if (uid !== 0) return 'they need root';
  const checks = await computerChecks(probe, { nodeVersion: process.version, uid, directory: '/' });
  const failed = checks.find(({ name, verdict }) => verdict === 'missing' && REQUIRED_CHECKS.includes(name));
  return failed && `${failed.name}: ${failed.found.split(/[;\n]/)[0]}`;
}

export async function simulatedDemo(options: DemoStepOptions): Promise<void> {
  await using cluster = await startCluster({ cluster: 'demo' });
  options.print('applying examples/nginx-pod.yaml');
  await runDemoSteps(cluster, cluster.hosts[0]!.kernel.world.bus, { ...options, isSimulated: true });
}

// `troupe demo`: runs on real containers where this computer can, and in a simulation elsewhere.
import type { ComputerProbe } from '../../daemon/checks/check.ts';
import { realProbe } from '../../daemon/checks/probe.ts';
import { computerChecks } from '../doctor/computer-checks.ts';
import type { DemoOptions } from './context.ts';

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

/** Resolves to the exit code. */
export async function demo(options: DemoOptions): Promise<number> {
  const problem = await containerProblem(realProbe(), process.platform, process.getuid?.());
  if (problem === undefined) return (await import('./real.ts')).realDemo(options);
  options.print(`containers cannot run here (${problem}): using a simulated cluster in this process`);
  await (await import('./simulated.ts')).simulatedDemo(options);
  return 0;
}

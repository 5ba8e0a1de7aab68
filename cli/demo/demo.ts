// `troupe demo`: runs on real containers where this computer can, and in a simulation elsewhere.

import { packageChecks } from '../../daemon/checks/package-checks.ts';
import { startProblems } from '../../daemon/checks/preflight.ts';
import { realProbe } from '../../daemon/checks/probe.ts';
import type { CheckInput } from '../../daemon/checks/table.ts';
import { type DemoOptions, temporaryDirectory } from './context.ts';

/** Returns why this computer cannot run containers, or undefined if it can. */
export async function containerProblem(
  computer: Pick<CheckInput, 'probe' | 'clock' | 'uid'>,
  platform: string,
): Promise<string | undefined> {
  if (platform !== 'linux') return 'they need Linux';
  if (computer.uid !== 0) return 'they need root';
  const problems = await startProblems({ ...computer, directory: temporaryDirectory(), setup: {} });
  const [noServer] = await packageChecks(computer.probe, ({ name }) => name === 'nats-server');
  const failed = problems.find(({ stopsDemo }) => stopsDemo)?.check ?? noServer;
  return failed && `${failed.name}: ${failed.found.split(/[;\n]/)[0]}`;
}

/** Resolves to the exit code. */
export async function demo(options: DemoOptions): Promise<number> {
  const computer = { probe: realProbe(), clock: options.clock, uid: process.getuid?.() };
  const problem = await containerProblem(computer, process.platform);
  if (problem === undefined) return (await import('./real.ts')).realDemo(options);
  options.print(`containers cannot run here (${problem}): using a simulated cluster in this process`);
  await (await import('./simulated.ts')).simulatedDemo(options);
  return 0;
}

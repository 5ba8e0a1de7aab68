// Adds delay and packet loss to a machine's link, in both directions. It uses the kernel's netem if available, and
// otherwise a relay between the machine's port and its segment. All operations are idempotent.
import { runProgram } from '../../actors/node/drivers/runtime/programs.ts';
import type { Clock } from '../../messaging/ports.ts';
import { type LabPlan, type MachinePlan, namespaceOf, SWITCH } from './plan.ts';
import { endRelay, relayEnds, relayOf, type Slowness, startRelay } from './relay.ts';
import { segmentBridge } from './switch.ts';
import { ipLines, linksIn, namespacePath } from './tools.ts';

export type Slow = Readonly<Record<string, Slowness>>;

/** Sets the delay and loss of the machine's link. Undefined removes them. Errors: `SETUP`. */
export async function setSlowness(
  plan: LabPlan,
  machine: MachinePlan,
  wanted: Slowness | undefined,
  clock: Clock,
): Promise<void> {
  if (await netem(plan, machine, wanted)) return;
  const is = relayOf(plan, machine.name);
  const isRight = is?.delayMs === wanted?.delayMs && is?.lossPercent === wanted?.lossPercent;
  const isWired =
    wanted === undefined || (await linksIn(namespaceOf(plan.name, SWITCH))).includes(beside(machine));
  if (isRight && isWired) return;
  await unwire(plan, machine, clock);
  if (wanted === undefined) return;
  await startRelay(plan, machine.name, wanted, clock);
  const { outer, inner } = relayEnds(machine.name);
  await ipLines(namespaceOf(plan.name, SWITCH), [
    `link add ${beside(machine)} type bridge`,
    `link set ${beside(machine)} up`,
    `link set ${machine.name} master ${beside(machine)}`,
    `link set ${inner} master ${beside(machine)} up`,
    `link set ${outer} master ${segmentBridge(machine.segment)} up`,
  ]);
}

/** The bridge that connects a machine's port to the relay's inner device. */
const beside = ({ name }: MachinePlan) => `${name}d`;

/** Stops the relay and moves the machine's port, if it exists, back to its segment. */
export async function unwire(plan: LabPlan, machine: MachinePlan, clock: Clock): Promise<void> {
  const space = namespaceOf(plan.name, SWITCH);
  await endRelay(plan, machine.name, clock);
  const links = await linksIn(space);
  if (!links.includes(beside(machine))) return;
  await ipLines(space, [`link delete ${beside(machine)}`]);
  if (!links.includes(machine.name)) return;
  await ipLines(space, [`link set ${machine.name} master ${segmentBridge(machine.segment)}`]);
}

/**
 * Configures netem on the switch for inbound traffic and on the machine for outbound traffic. False if that fails, as
 * on a kernel without netem.
 */
async function netem(plan: LabPlan, machine: MachinePlan, wanted: Slowness | undefined): Promise<boolean> {
  const ends = [
    [namespaceOf(plan.name, SWITCH), machine.name],
    [namespaceOf(plan.name, machine.name), 'eth0'],
  ] as const;
  for (const [space, device] of ends) {
    const how = wanted
      ? [
          'replace',
          'dev',
          device,
          'root',
          'netem',
          'delay',
          `${wanted.delayMs}ms`,
          'loss',
          `${wanted.lossPercent}%`,
        ]
      : ['delete', 'dev', device, 'root', 'netem'];
    const words = [`--net=${namespacePath(space)}`, '--', 'tc', 'qdisc', ...how];
    const { exitCode } = await runProgram('nsenter', words);
    if (exitCode !== 0) return false;
  }
  return true;
}

// Adds delay and packet loss to a machine's link, in both directions. It uses the kernel's netem if available, and
// otherwise a relay between the machine's port and its segment. All operations are idempotent.

import type { Clock } from '../../messaging/ports.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { type LabPlan, type MachinePlan, namespaceOf, SWITCH } from './plan.ts';
import { type LinkImpairment, relayDevices, startRelay, stopRelay, updateRelay } from './relay.ts';
import { segmentBridge } from './switch.ts';
import { ipBatch, linksIn, namespacePath } from './tools.ts';

export type ImpairmentsByMachine = Readonly<Record<string, LinkImpairment>>;

/** Sets the delay and loss of the machine's link. Undefined removes them. Errors: `SETUP`. */
export async function setLinkImpairment(
  plan: LabPlan,
  machine: MachinePlan,
  desired: LinkImpairment | undefined,
  clock: Clock,
): Promise<void> {
  if (await netem(plan, machine, desired)) return;
  const isWired = (await linksIn(namespaceOf(plan.name, SWITCH))).includes(relayBridge(machine));
  if (desired && isWired && updateRelay(plan, machine.name, desired)) return;
  await removeRelay(plan, machine, clock);
  if (desired === undefined) return;
  await startRelay(plan, machine.name, desired, clock);
  const { outer, inner } = relayDevices(machine.name);
  await ipBatch(namespaceOf(plan.name, SWITCH), [
    `link add ${relayBridge(machine)} type bridge`,
    `link set ${relayBridge(machine)} up`,
    `link set ${machine.name} master ${relayBridge(machine)}`,
    `link set ${inner} master ${relayBridge(machine)} up`,
    `link set ${outer} master ${segmentBridge(machine.segment)} up`,
  ]);
}

/** The bridge that connects a machine's port to the relay's inner device. */
const relayBridge = ({ name }: MachinePlan) => `${name}d`;

/** Stops the relay and moves the machine's port, if it exists, back to its segment. */
export async function removeRelay(plan: LabPlan, machine: MachinePlan, clock: Clock): Promise<void> {
  const namespace = namespaceOf(plan.name, SWITCH);
  await stopRelay(plan, machine.name, clock);
  const links = await linksIn(namespace);
  if (!links.includes(relayBridge(machine))) return;
  await ipBatch(namespace, [`link delete ${relayBridge(machine)}`]);
  if (!links.includes(machine.name)) return;
  await ipBatch(namespace, [`link set ${machine.name} master ${segmentBridge(machine.segment)}`]);
}

/**
 * Configures netem on the switch for inbound traffic and on the machine for outbound traffic. False if that fails, as
 * on a kernel without netem.
 */
async function netem(
  plan: LabPlan,
  machine: MachinePlan,
  desired: LinkImpairment | undefined,
): Promise<boolean> {
  const ends = [
    [namespaceOf(plan.name, SWITCH), machine.name],
    [namespaceOf(plan.name, machine.name), 'eth0'],
  ] as const;
  for (const [namespace, device] of ends) {
    const qdiscArgs = desired
      ? [
          'replace',
          'dev',
          device,
          'root',
          'netem',
          'delay',
          `${desired.delayMs}ms`,
          'loss',
          `${desired.lossPercent}%`,
        ]
      : ['delete', 'dev', device, 'root', 'netem'];
    const args = [`--net=${namespacePath(namespace)}`, '--', 'tc', 'qdisc', ...qdiscArgs];
    const { exitCode } = await runProgram('nsenter', args);
    if (exitCode !== 0) return false;
  }
  return true;
}

// The network of a lab: a switch in its own network namespace with one bridge per segment, routing between the
// segments, an uplink to the outer system, and a veth pair to each machine. The system's existing routes are not
// changed.
import { signalProcess } from '../../messaging/system/processes.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { TroupeError } from '../../schemas/errors.ts';
import {
  gatewayOf,
  type LabPlan,
  type MachinePlan,
  macOf,
  namespaceOf,
  SWITCH,
  uplinkAddress,
  uplinkName,
} from './plan.ts';
import { ipBatch, linksIn, listNetworkNamespaces, runChecked, runInNamespace } from './tools.ts';
import { delayQueuePids } from './traffic/delay-queue.ts';

/** The name of a segment's bridge on the switch. */
export const segmentBridge = (segment: number) => `seg${segment + 1}`;

/**
 * Creates the switch with all its segments and the uplink, whose port on the switch is named `box`. Errors: `SETUP`.
 */
export async function createSwitch(plan: LabPlan): Promise<void> {
  const namespace = namespaceOf(plan.name, SWITCH);
  await runChecked('ip', ['netns', 'add', namespace]);
  const lines = plan.segments.flatMap((segment, index) => {
    const bridge = segmentBridge(index);
    const gateway = gatewayOf(segment);
    return [
      `link add ${bridge} address ${macOf(gateway)} type bridge`,
      `address add ${gateway}/24 dev ${bridge}`,
      `link set ${bridge} up`,
    ];
  });
  await ipBatch(namespace, ['link set lo up', ...lines]);
  // Enables routing between segments.
  await runInNamespace(namespace, 'tee', ['/proc/sys/net/ipv4/ip_forward'], '1\n');
  const link = uplinkName(plan.name);
  await runChecked('ip', ['link', 'add', link, 'type', 'veth', 'peer', 'name', 'box', 'netns', namespace]);
  await ipBatch(undefined, [`address add ${uplinkAddress(plan)}/24 dev ${link}`, `link set ${link} up`]);
  await ipBatch(namespace, [`link set box master ${segmentBridge(0)} up`]);
}

/** Creates a machine's network namespace, link and address. */
export async function connectMachine(plan: LabPlan, machine: MachinePlan): Promise<void> {
  const namespace = namespaceOf(plan.name, machine.name);
  const switchNamespace = namespaceOf(plan.name, SWITCH);
  await runChecked('ip', ['netns', 'add', namespace]);
  await ipBatch(switchNamespace, [
    `link add ${machine.name} type veth peer name eth0 netns ${namespace}`,
    `link set ${machine.name} master ${segmentBridge(machine.segment)} up`,
  ]);
  await ipBatch(namespace, [
    'link set lo up',
    `link set eth0 address ${macOf(machine.address)}`,
    `address add ${machine.address}/24 dev eth0`,
    'link set eth0 up',
    `route add default via ${gatewayOf(plan.segments[machine.segment]!)}`,
  ]);
}

/** Deletes the machine's link and network namespace, if they exist. */
export async function disconnectMachine(plan: LabPlan, name: string): Promise<void> {
  const namespace = namespaceOf(plan.name, name);
  // Delete the switch's end first, because the name can be reused only after the link is gone.
  if ((await connectedMachines(plan)).includes(name)) {
    await runChecked('ip', ['-n', namespaceOf(plan.name, SWITCH), 'link', 'delete', name]);
  }
  // The queue's program would keep the namespace alive.
  for (const pid of delayQueuePids(plan, name)) signalProcess(pid, 'SIGKILL');
  if ((await listNetworkNamespaces()).includes(namespace))
    await runChecked('ip', ['netns', 'delete', namespace]);
}

/** The names of the machines that are connected to the switch. */
export async function connectedMachines(plan: LabPlan): Promise<string[]> {
  const links = await linksIn(namespaceOf(plan.name, SWITCH));
  return plan.machines.map(({ name }) => name).filter((name) => links.includes(name));
}

/** Deletes the uplink. Deleting the switch also removes it, but asynchronously. Idempotent. */
export async function removeUplink(lab: string): Promise<void> {
  const link = uplinkName(lab);
  const exists = async () => (await runProgram('ip', ['link', 'show', 'dev', link])).exitCode === 0;
  if (!(await exists())) return;
  const { stderr } = await runProgram('ip', ['link', 'delete', link]);
  if (await exists()) throw new TroupeError('SETUP', `failed to delete link ${link}: ${stderr.trim()}`);
}

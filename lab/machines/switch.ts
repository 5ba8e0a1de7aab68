// The network of a lab: a switch in its own network namespace with one bridge per segment, routing between the
// segments, an uplink to the outer system, and a veth pair to each machine. The system's existing routes are not
// changed.
import { runProgram } from '../../actors/node/drivers/runtime/programs.ts';
import { TroupeError } from '../../schemas/errors.ts';
import {
  boxAddress,
  boxLink,
  gatewayOf,
  type LabPlan,
  type MachinePlan,
  macOf,
  namespaceOf,
  SWITCH,
} from './plan.ts';
import { ipLines, linksIn, must, mustIn, namespaces } from './tools.ts';

/** The name of a segment's bridge on the switch. */
export const segmentBridge = (segment: number) => `seg${segment + 1}`;

/** Creates the switch with all its segments and the uplink. Errors: `SETUP`. */
export async function makeSwitch(plan: LabPlan): Promise<void> {
  const namespace = namespaceOf(plan.name, SWITCH);
  await must('ip', ['netns', 'add', namespace]);
  const lines = plan.segments.flatMap((segment, index) => {
    const bridge = segmentBridge(index);
    const gateway = gatewayOf(segment);
    return [
      `link add ${bridge} address ${macOf(gateway)} type bridge`,
      `address add ${gateway}/24 dev ${bridge}`,
      `link set ${bridge} up`,
    ];
  });
  await ipLines(namespace, ['link set lo up', ...lines]);
  // Enables routing between segments.
  await mustIn(namespace, 'tee', ['/proc/sys/net/ipv4/ip_forward'], '1\n');
  const link = boxLink(plan.name);
  await must('ip', ['link', 'add', link, 'type', 'veth', 'peer', 'name', 'box', 'netns', namespace]);
  await ipLines(undefined, [`address add ${boxAddress(plan)}/24 dev ${link}`, `link set ${link} up`]);
  await ipLines(namespace, [`link set box master ${segmentBridge(0)} up`]);
}

/** Creates a machine's network namespace, link and address, replacing any that exist. */
export async function plug(plan: LabPlan, machine: MachinePlan): Promise<void> {
  const namespace = namespaceOf(plan.name, machine.name);
  const switchSpace = namespaceOf(plan.name, SWITCH);
  await unplug(plan, machine.name);
  await must('ip', ['netns', 'add', namespace]);
  const port = ['link', 'add', machine.name, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', namespace];
  await must('ip', ['-n', switchSpace, ...port]);
  await ipLines(namespace, [
    'link set lo up',
    `link set eth0 address ${macOf(machine.address)}`,
    `address add ${machine.address}/24 dev eth0`,
    'link set eth0 up',
    `route add default via ${gatewayOf(plan.segments[machine.segment]!)}`,
  ]);
  await ipLines(switchSpace, [`link set ${machine.name} master ${segmentBridge(machine.segment)} up`]);
}

/** Deletes the machine's link and network namespace, if they exist. */
export async function unplug(plan: LabPlan, name: string): Promise<void> {
  const namespace = namespaceOf(plan.name, name);
  // Delete the switch's end first, because the name can be reused only after the link is gone.
  if ((await ports(plan)).includes(name)) {
    await must('ip', ['-n', namespaceOf(plan.name, SWITCH), 'link', 'delete', name]);
  }
  if ((await namespaces()).includes(namespace)) await must('ip', ['netns', 'delete', namespace]);
}

/** The names of the machines that are connected to the switch. */
export async function ports(plan: LabPlan): Promise<string[]> {
  const links = await linksIn(namespaceOf(plan.name, SWITCH));
  return plan.machines.map(({ name }) => name).filter((name) => links.includes(name));
}

/** Deletes the uplink. Deleting the switch also removes it, but asynchronously. Idempotent. */
export async function removeBoxLink(lab: string): Promise<void> {
  const link = boxLink(lab);
  const isThere = async () => (await runProgram('ip', ['link', 'show', 'dev', link])).exitCode === 0;
  if (!(await isThere())) return;
  const { stderr } = await runProgram('ip', ['link', 'delete', link]);
  if (await isThere()) throw new TroupeError('SETUP', `failed to delete link ${link}: ${stderr.trim()}`);
}

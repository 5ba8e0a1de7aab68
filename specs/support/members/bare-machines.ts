// The machines of a lab, switched on with nothing installed or started, for specs that run a user's commands on them.
import { mkdtempSync, rmSync } from 'node:fs';
import { createLab } from '../../../lab/machines/creation.ts';
import { labPaths, namespaceOf, uplinkAddress } from '../../../lab/machines/plan.ts';
import { enterMachineCommand, powerOn } from '../../../lab/machines/power.ts';
import { removeLab } from '../../../lab/machines/removal.ts';
import { connectMachine } from '../../../lab/machines/switch.ts';
import { systemClock } from '../../../messaging/system/index.ts';
import { labLeftovers } from '../lab.ts';
import { Machine } from './machine.ts';

export interface BareMachines {
  /** `n1`, `n2` and so on. This process reaches their addresses. */
  readonly machines: readonly Machine[];
  /** The address at which they reach this computer. */
  readonly uplink: string;
  /** Resolves to a description of each leftover. */
  remove(): Promise<string[]>;
}

export async function startBareMachines(nodes: number): Promise<BareMachines> {
  const [name, directory, clock] = [`spec${process.pid}`, mkdtempSync('/tmp/tlab-'), systemClock()];
  const size = { nodes, hosts: 0, nats: 0, segments: 1, isShared: false };
  const plan = await createLab({ name, cluster: 'dev', directory, ...size }, clock);
  const machines: Machine[] = [];
  for (const machine of plan.machines) {
    const folder = labPaths(directory).machine(machine.name);
    await connectMachine(plan, machine);
    await powerOn(folder, machine.name, namespaceOf(name, machine.name), clock);
    machines.push(new Machine(machine.name, machine.address, folder, () => enterMachineCommand(folder)!));
  }
  const folders = machines.map((machine) => machine.directory);
  return {
    machines,
    uplink: uplinkAddress(plan),
    async remove() {
      await removeLab({ name, directory, clock });
      rmSync(directory, { recursive: true, force: true });
      return labLeftovers(name, directory, folders);
    },
  };
}

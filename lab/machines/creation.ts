// Creates a lab: computes and stores its plan before creating any resource, then creates the switch, which reserves the
// chosen address ranges.
import { mkdirSync } from 'node:fs';
import { checkCanReplicate } from '../../daemon/members/server-options.ts';
import { checkCanServeLeafNodes } from '../../daemon/nats-server/index.ts';
import { createStateDirectory } from '../../daemon/state/state-directory.ts';
import { refuseTakenNames } from '../../daemon/state/state-files.ts';
import { ipv4Routes, readComputerInfo, routedCidrs } from '../../drivers/computer/real-computer.ts';
import { prepareContainerCgroup } from '../../drivers/runtime/cgroups/pod-cgroups.ts';
import { writeDurablySync } from '../../messaging/nats-server/durable-file.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { overlaps } from '../../schemas/ipv4-range.ts';
import { withAllocationLock } from './allocation-lock.ts';
import { requireRoot } from './lab.ts';
import { labFiles } from './lab-files.ts';
import { type LabPlan, type LabPlanOptions, labPaths, labPlan, namespaceOf, SWITCH } from './plan.ts';
import { removeLab } from './removal.ts';
import { createSwitch } from './switch.ts';
import { listNetworkNamespaces } from './tools.ts';

/** Errors: `SETUP`, after removing everything that was created. */
export async function createLab(
  options: Omit<LabPlanOptions, 'isRouted' | 'systemCapacity'>,
  clock: Clock,
): Promise<LabPlan> {
  requireRoot();
  if (options.leaves) await checkCanServeLeafNodes();
  if (options.members || options.nats > 1) await checkCanReplicate();
  await prepareContainerCgroup();
  let plan: LabPlan | undefined;
  try {
    return await withAllocationLock(async () => {
      plan = await writeLabPlan(options);
      for (const { name } of plan.machines) createStateDirectory(labPaths(plan.directory).machine(name));
      await createSwitch(plan);
      return plan;
    });
  } catch (error) {
    // The removal takes the lock too.
    if (plan) await removeLab({ ...plan, clock });
    throw error;
  }
}

async function writeLabPlan(options: Omit<LabPlanOptions, 'isRouted' | 'systemCapacity'>): Promise<LabPlan> {
  const { capacity: systemCapacity } = await readComputerInfo();
  const routes = routedCidrs(await ipv4Routes());
  const isRouted = (cidr: string) => routes.some((other) => overlaps(other, cidr));
  const plan = labPlan({ ...options, systemCapacity, isRouted });
  if ((await listNetworkNamespaces()).includes(namespaceOf(plan.name, SWITCH))) {
    const hint = `remove it with troupe lab down --name ${plan.name}, or choose another --name`;
    throw new TroupeError('SETUP', `lab "${plan.name}" already exists on this machine: ${hint}`);
  }
  refuseTakenNames(plan.directory, labFiles(plan));
  mkdirSync(plan.directory, { recursive: true, mode: 0o700 });
  const { plan: path } = labPaths(plan.directory);
  writeDurablySync(path, `${JSON.stringify(plan, null, 2)}\n`);
  return plan;
}

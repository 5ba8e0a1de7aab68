// Creates a lab: computes and stores its plan before creating any resource, then creates the switch, which takes the
// free address ranges.
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { ipv4Routes, machineFacts, routedCidrs } from '../../actors/node/agent/real/real-machine.ts';
import { makePlace } from '../../daemon/place.ts';
import { refuseTakenNames } from '../../daemon/state-files.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { overlaps } from '../../schemas/ipv4-range.ts';
import { needsRoot } from './lab.ts';
import { labFiles } from './lab-files.ts';
import { type LabPlan, type LabWishes, labPlan, namespaceOf, placesOf, SWITCH } from './plan.ts';
import { removeLab } from './removal.ts';
import { makeSwitch } from './switch.ts';
import { namespaces } from './tools.ts';
import { inTurn } from './turn.ts';

/** Errors: `SETUP`, after removing everything that was created. */
export async function foundLab(wishes: Omit<LabWishes, 'taken' | 'box'>, clock: Clock): Promise<LabPlan> {
  needsRoot();
  return inTurn(async () => {
    const plan = await decide(wishes);
    try {
      for (const { name } of plan.machines) makePlace(placesOf(plan.directory).machine(name));
      await makeSwitch(plan);
      return plan;
    } catch (error) {
      await removeLab({ ...plan, clock });
      throw error;
    }
  });
}

async function decide(wishes: Omit<LabWishes, 'taken' | 'box'>): Promise<LabPlan> {
  const { capacity: box } = await machineFacts();
  const routes = routedCidrs(await ipv4Routes());
  const taken = (cidr: string) => routes.some((other) => overlaps(other, cidr));
  const plan = labPlan({ ...wishes, box, taken });
  if ((await namespaces()).includes(namespaceOf(plan.name, SWITCH))) {
    const how = `remove it with troupe lab down --name ${plan.name}, or choose another --name`;
    throw new TroupeError('SETUP', `lab "${plan.name}" already exists on this machine: ${how}`);
  }
  refuseTakenNames(plan.directory, labFiles(plan));
  mkdirSync(plan.directory, { recursive: true, mode: 0o700 });
  const { plan: path } = placesOf(plan.directory);
  writeFileSync(`${path}.new`, `${JSON.stringify(plan, null, 2)}\n`, { mode: 0o600 });
  renameSync(`${path}.new`, path);
  return plan;
}

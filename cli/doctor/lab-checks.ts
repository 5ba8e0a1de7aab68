// Finds labs on this computer by the network namespaces of their switches. A switch without processes is a leftover,
// because a lab's registry runs there for as long as the lab is up.

import { type Check, type ComputerProbe, ok, warning } from '../../daemon/checks/check.ts';
import { labOfSwitch, namespaceOf, SWITCH } from '../../lab/machines/plan.ts';

export async function labChecks(probe: ComputerProbe): Promise<Check[]> {
  const { stdout } = await probe.run('ip', ['netns', 'list']);
  const labs = stdout.split('\n').flatMap((line) => labOfSwitch(line.split(' ')[0]!) ?? []);
  return Promise.all(labs.map((name) => labCheck(probe, name)));
}

async function labCheck(probe: ComputerProbe, name: string): Promise<Check> {
  const inside = await probe.run('ip', ['netns', 'pids', namespaceOf(name, SWITCH)]);
  if (inside.stdout.trim() !== '') return ok('running', `lab "${name}"`);
  return warning(
    'leftovers',
    `lab "${name}", whose network switch has no processes`,
    `troupe lab down --name ${name}`,
  );
}

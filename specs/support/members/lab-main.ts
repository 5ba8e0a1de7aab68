// `npm run test:members -- [PART… | --from CHECKOUT]` runs the member commands on the machines of a temporary lab, and
// checks one history for each stage. With `--from`, it upgrades a cluster of the release that is built there.
import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { labPaths } from '../../../lab/machines/plan.ts';
import { enterMachineCommand } from '../../../lab/machines/power.ts';
import { startLab } from '../lab.ts';
import { PARTS, runLifeCycle } from './life-cycle.ts';
import { Machine } from './machine.ts';
import { runUpgrade } from './upgrade.ts';

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    options: { from: { type: 'string' } },
    allowPositionals: true,
  });
  const { from } = values;
  if (positionals.some((part) => from !== undefined || !PARTS.includes(part))) {
    console.error(`usage: npm run test:members -- [${PARTS.join('] [')}], or --from CHECKOUT`);
    return 2;
  }
  const parts = positionals.length > 0 ? positionals : PARTS;
  const lab = await startLab('--nodes', '3');
  const folder = mkdtempSync('/tmp/troupe-members-');
  const machineOf = (name: string) => {
    const { address } = lab.plan.machines.find((one) => one.name === name)!;
    const enter = () => enterMachineCommand(labPaths(lab.plan.directory).machine(name))!;
    return new Machine(name, address, join(folder, name), enter);
  };
  const site = {
    machines: [machineOf('n1'), machineOf('n2'), machineOf('n3')] as const,
    folder,
    lab: lab.lab,
  };
  const interrupted = new Promise<never>((_resolve, reject) => {
    for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => reject(new Error('interrupted')));
  });
  const stages = from === undefined ? runLifeCycle(site, parts) : runUpgrade(site, resolve(from));
  const failures = await Promise.race([stages, interrupted]).catch((error: unknown) => {
    console.error(error);
    return 1;
  });
  for (const leftover of await lab.remove()) console.log(`left behind: ${leftover}`);
  if (failures > 0) console.log(`the state directories and logs are in ${folder}`);
  else rmSync(folder, { recursive: true });
  return Math.min(failures, 1);
}

void main().then((code) => process.exit(code));

// Lab machines that run no cluster, for a spec that runs `troupe up` on them as a user does.
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { markLabComplete } from '../../lab/machines/completeness.ts';
import { createLab } from '../../lab/machines/creation.ts';
import { serveImages } from '../../lab/machines/images.ts';
import { killMachine, startMachine } from '../../lab/machines/lab.ts';
import { writeSwitchFiles } from '../../lab/machines/machine-files.ts';
import { labPaths, namespaceOf, SWITCH } from '../../lab/machines/plan.ts';
import { enterMachineCommand, powerOn } from '../../lab/machines/power.ts';
import { waitForRegistry } from '../../lab/machines/ready.ts';
import { removeLab } from '../../lab/machines/removal.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { labLeftovers } from './lab.ts';
import { newerServer } from './newer-server.ts';
import { MAIN } from './real-cluster.ts';

const COMMAND_MS = 300_000;

export type BareLab = Awaited<ReturnType<typeof startBareLab>>;

/** Starts the machines `n1` to `n3`, and a registry with the pause image. Their scripts run in `home`. */
export async function startBareLab(home: string) {
  const clock = systemClock();
  const directory = mkdtempSync('/tmp/tlab-');
  const name = `spec${process.pid}`;
  const size = { nodes: 3, hosts: 0, nats: 0, segments: 1, isShared: false };
  const plan = await createLab({ name, cluster: 'dev', directory, ...size }, clock);
  const folderOf = labPaths(directory).machine;
  const stateOf = (machine: string) => join(folderOf(machine), 'troupe/dev');
  const planOf = (machine: string) => plan.machines.find((one) => one.name === machine)!;
  const names = plan.machines.map((machine) => machine.name);
  const boot = (machine: string) => startMachine(plan, planOf(machine), { clock });
  const kill = (machine: string) => killMachine(plan, planOf(machine), { clock });

  async function shell(machine: string, script: string): Promise<string> {
    const variables = [
      `PATH=${home}/bin:${dirname(process.execPath)}:${process.env.PATH}`,
      `XDG_STATE_HOME=${folderOf(machine)}`,
      `NATS_SERVER=${newerServer.NATS_SERVER}`,
    ];
    const [program, ...enter] = enterMachineCommand(folderOf(machine))!;
    const args = [...enter, 'env', '-i', '-C', home, ...variables, 'sh', '-ec', script];
    const { exitCode, stdout, stderr } = await runProgram(program!, args, undefined, COMMAND_MS);
    if (exitCode !== 0) throw new Error(`${machine}: ${script}\nended with ${exitCode}\n${stdout}${stderr}`);
    return stdout + stderr;
  }

  /** Resolves to a description of each leftover. */
  async function remove(): Promise<string[]> {
    try {
      for (const machine of names) await kill(machine);
      for (const machine of names) await boot(machine);
      await Promise.all(names.map((machine) => shell(machine, 'troupe down --yes')));
    } finally {
      await removeLab({ name, directory, clock });
    }
    return labLeftovers(name, directory, names.map(stateOf));
  }

  try {
    mkdirSync(join(home, 'bin'));
    writeFileSync(join(home, 'bin/troupe'), `#!/bin/sh\nexec node ${MAIN} "$@"\n`, { mode: 0o755 });
    writeSwitchFiles(plan);
    await powerOn(folderOf(SWITCH), SWITCH, namespaceOf(name, SWITCH), clock);
    for (const machine of names) await boot(machine);
    await waitForRegistry(plan, { clock, signal: AbortSignal.timeout(COMMAND_MS) });
    await serveImages(plan, [], () => {});
    markLabComplete(plan);
  } catch (error) {
    await removeLab({ name, directory, clock });
    throw error;
  }
  return { plan, shell, boot, kill, remove };
}

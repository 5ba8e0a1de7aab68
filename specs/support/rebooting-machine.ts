// The only machine of a cluster, with the pods of same-node.ts, which can be booted again. A boot has its own
// namespaces and boot ID, and killing its first process is the power cut.
import { mkdtemp, rm } from 'node:fs/promises';
import { nodeResourceNames } from '../../daemon/state/state-directory.ts';
import { removeCgroup } from '../../drivers/runtime/cgroups/cgroups.ts';
import { type IsolatedMachine, MIRROR, startIsolatedMachine } from './isolated-machine.ts';
import { type NodeAccess, startPods } from './same-node.ts';

/** What outlasts a boot. The state directory is `state` in it. */
export let disk: string;
let machine: IsolatedMachine | undefined;

export const troupe = (args: string) => `troupe ${args} --context-file ${disk}/state/context.json`;
export const up = () =>
  `troupe up --detach --wait 200s --directory ${disk}/state --registry-mirror _default=${MIRROR}`;

export const access = (command = troupe): NodeAccess => ({
  command,
  readClaim: `cat $(find ${disk}/state -path '*/local-path/*/runs')`,
});

export async function boot(): Promise<IsolatedMachine> {
  await machine?.remove();
  machine = await startIsolatedMachine();
  await machine.run(`cat /proc/sys/kernel/random/uuid >boot_id
    mount --bind boot_id /proc/sys/kernel/random/boot_id`);
  return machine;
}

export async function createMachine(start = up, command = troupe): Promise<IsolatedMachine> {
  disk = await mkdtemp('/tmp/troupe-reboot-');
  const first = await boot();
  await first.run(start());
  await startPods(first, access(command));
  return first;
}

export async function removeMachine(): Promise<void> {
  await machine?.attempt(`troupe down --yes --directory ${disk}/state`);
  await machine?.remove();
  machine = undefined;
  await removeCgroup(nodeResourceNames(`${disk}/state`).cgroupRoot);
  await rm(disk, { recursive: true, force: true });
}

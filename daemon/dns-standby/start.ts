// Starts the standby DNS server before an agent is terminated whose containers keep running. The process that
// terminates the agent does this, so that in an upgrade the standby is of the new release.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { STANDBY_PROGRAM, standbyProcesses } from '../../actors/node/drivers/dns/real-standby.ts';
import { podCidrOfBridge } from '../../actors/node/drivers/network/bridge.ts';
import { gatewayAddress } from '../../actors/node/drivers/network/gateway.ts';
import { dnsRefusalScript } from '../../actors/node/drivers/network/masquerade.ts';
import { runProgram } from '../../actors/node/drivers/runtime/programs.ts';
import { packageFile } from '../../messaging/system/index.ts';
import { roleProcesses } from '../roles.ts';
import { readPlan, type StateDirectory } from '../state-directory.ts';

const START_MS = 10_000;

/** Resolves when the standby waits for the port. A failure is only logged, because it must not prevent a stop. */
export async function startDnsStandby(paths: StateDirectory, log: (line: string) => void): Promise<void> {
  try {
    const plan = readPlan(paths);
    if (plan?.runtime !== 'containerd' || standbyProcesses(plan.bridge).length > 0) return;
    if (!roleProcesses(paths.directory).some(({ role }) => role === 'node')) return;
    const podCIDR = await podCidrOfBridge(plan.bridge);
    if (podCIDR === undefined) return;
    await spawnStandby(paths, [plan.bridge, gatewayAddress(podCIDR), paths.directory]);
    // COMPAT(0.6.0): its agent does not write these rules.
    await runProgram('nft', ['-f', '-'], dnsRefusalScript(plan.bridge, podCIDR));
  } catch (error) {
    log(`pods may have no DNS until the agent runs again: ${(error as Error).message}`);
  }
}

async function spawnStandby(paths: StateDirectory, args: readonly string[]): Promise<void> {
  const program = packageFile(`dist/bin/${STANDBY_PROGRAM}`);
  const log = openSync(paths.log('node'), 'a', 0o600);
  const child = spawn(process.execPath, [program, ...args], {
    detached: true,
    cwd: '/',
    env: {},
    stdio: ['ignore', log, log, 'ipc'],
  });
  closeSync(log);
  const signal = AbortSignal.timeout(START_MS);
  const isReady = await Promise.race([
    once(child, 'message', { signal }).then(() => true),
    once(child, 'exit').then(() => false),
  ]).catch(() => false);
  if (child.connected) child.disconnect();
  child.unref();
  if (!isReady) throw new Error(`the standby DNS server did not start: see ${paths.log('node')}`);
}

// Troupe as `troupe up` starts it, with its simulated nodes in one more process.

import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { loadContext } from '../../daemon/context.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { programPath, roleProcesses, serverProcesses } from '../../daemon/supervision/roles.ts';
import { SHORT_HISTORY } from '../retention.ts';
import { CLUSTER, createProcessGroup, withNewerServer } from '../testbed.ts';
import { Api, endpointIn } from './api.ts';
import { versionAt } from './programs.ts';
import { NODES, type Side, untilAccepted, waitFor } from './side.ts';

export async function startTroupe(): Promise<Side> {
  const home = mkdtempSync(join(tmpdir(), 'troupe-bench-'));
  const stateDirectory = statePaths(join(home, 'troupe', CLUSTER));
  const env = { ...withNewerServer(), XDG_STATE_HOME: home, TROUPE_CLUSTER: CLUSTER };
  const troupe = (...args: string[]): unknown =>
    execFileSync(process.execPath, [programPath(), ...args], { env, stdio: 'pipe' });
  const stop = (): void => {
    process.off('exit', stop);
    troupe('down', '--yes');
    rmSync(home, { recursive: true, force: true });
  };
  process.once('exit', stop);
  const history = `--history-max-bytes=${SHORT_HISTORY.maxBytes}`;
  // The first default backup would fall into a measurement.
  const flags = ['--runtime=simulated', '--node=local', '--sync-always', '--backup-interval=0', history];
  let pids: readonly number[] = [];
  const start = async (): Promise<void> => {
    troupe('up', '--detach', ...flags);
    const roles = roleProcesses(stateDirectory.directory).filter(({ role }) => role !== 'node');
    pids = [...roles.map(({ pid }) => pid), ...serverProcesses(stateDirectory.nats)];
  };
  const kill = async (): Promise<void> => {
    const running = () => [
      ...roleProcesses(stateDirectory.directory).map(({ pid }) => pid),
      ...serverProcesses(stateDirectory.nats),
    ];
    for (const pid of running()) process.kill(pid, 'SIGKILL');
    await waitFor('the processes of Troupe to exit', () => running().length === 0, 100);
  };
  await start();
  // It is much larger than the other nodes, and would get most pods.
  troupe('cordon', 'local');
  const context = (await loadContext(stateDirectory.context))!;
  const group = createProcessGroup({ servers: context.server, creds: context.creds }, home);
  // The fake kubelet requests no tokens either.
  const nodes = await group.spawn('nodes', String(NODES), 'no-tokens');
  const endpoint = await untilAccepted(async () => endpointIn(stateDirectory.kubeconfig));
  const api = new Api(endpoint);
  const [nats] = serverProcesses(stateDirectory.nats);
  return {
    api,
    endpoint,
    get pids() {
      return pids;
    },
    kill,
    start,
    nodesPid: nodes.pid!,
    description: `Troupe, one nats-server ${versionAt(`/proc/${nats}/exe`)} that syncs every write`,
    async [Symbol.asyncDispose]() {
      api.close();
      await group[Symbol.asyncDispose]();
      stop();
    },
  };
}

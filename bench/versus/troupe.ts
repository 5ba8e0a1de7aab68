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
import { NODES, type Side, untilAccepted } from './side.ts';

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
  troupe(
    'up',
    '--detach',
    '--runtime=simulated',
    '--node=local',
    '--sync-always',
    '--backup-interval=0',
    history,
  );
  // It is much larger than the other nodes, and would get most pods.
  troupe('cordon', 'local');
  const context = (await loadContext(stateDirectory.context))!;
  const group = createProcessGroup({ servers: context.server, creds: context.creds }, home);
  const nodes = await group.spawn('nodes', String(NODES));
  const api = new Api(await untilAccepted(async () => endpointIn(stateDirectory.kubeconfig)));
  const [nats] = serverProcesses(stateDirectory.nats);
  const version = /\d+\.\d+\.\d+/.exec(String(execFileSync(`/proc/${nats}/exe`, ['--version'])));
  const roles = roleProcesses(stateDirectory.directory).filter(({ role }) => role !== 'node');
  return {
    api,
    pids: [nats!, ...roles.map(({ pid }) => pid)],
    nodesPid: nodes.pid!,
    description: `Troupe, one nats-server ${version} that syncs every write`,
    async [Symbol.asyncDispose]() {
      api.close();
      await group[Symbol.asyncDispose]();
      stop();
    },
  };
}

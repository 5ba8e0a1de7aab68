// The checks that depend on how a node is configured: runtime, routes and firewall. `doctor` prints them, and `up`
// and `node join` run them before they start anything.
import { join } from 'node:path';
import { realNodePaths } from '../../actors/node/agent/real/real-removal.ts';
import { parseShape, SHAPE_FILE } from '../../actors/node/agent/registration/joined-world.ts';
import { NODE_FILE } from '../../actors/node/agent/registration/node-checkpoint.ts';
import { checkContainerdPrerequisites } from '../../actors/node/drivers/runtime/containerd/containerd.ts';
import { selectOciRuntimes } from '../../actors/node/drivers/runtime/containerd/oci-runtimes.ts';
import { cgroupDriverOf } from '../../actors/node/drivers/runtime/cri/cri.ts';
import type { ClusterNetworks } from '../../actors/resources/index.ts';
import { networksOf } from '../../actors/service/cluster-ranges.ts';
import type { Clock } from '../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { type ClusterPlan, statePaths } from '../state/state-directory.ts';
import { type Check, type ComputerProbe, missing, ok } from './check.ts';
import { firewallChecks } from './firewall-checks.ts';
import { realProbe } from './probe.ts';
import { routeChecks } from './route-checks.ts';

export interface NodeSetup extends Partial<Pick<ClusterPlan, 'runtime' | 'criSocket' | 'services'>> {
  /** The networks that the cluster reports. Default: those that the node stored, or else those of `services`. */
  readonly networks?: ClusterNetworks;
}

/** Returns warnings for the user. Errors: `SETUP` if the node could not run pods. */
export async function preflight(directory: string, setup: NodeSetup, clock: Clock): Promise<string[]> {
  const checks = await nodeChecks(realProbe(), directory, setup, clock);
  const lines = (wanted: Check['verdict']) =>
    checks
      .filter(({ verdict }) => verdict === wanted)
      .map(({ found, cure: fix }) => `${found}. To fix: ${fix}`);
  const errors = lines('missing');
  if (errors.length > 0) throw new TroupeError('SETUP', errors.join('\n'));
  if (setup.runtime !== 'simulated' && setup.criSocket === undefined) await checkContainerdPrerequisites();
  return lines('warning');
}

export async function nodeChecks(
  probe: ComputerProbe,
  directory: string,
  setup: NodeSetup,
  clock: Clock,
): Promise<Check[]> {
  if (setup.runtime === 'simulated') return [];
  // An existing runtime brings its own network.
  if (setup.criSocket !== undefined) return [await existingRuntimeCheck(probe, setup.criSocket, clock)];
  const stored = (name: string) => probe.read(join(realNodePaths(statePaths(directory).node).files, name));
  const networks =
    setup.networks ?? parseShape(await stored(SHAPE_FILE))?.networks ?? networksOf(setup.services);
  const hasPodCidr = (await stored(NODE_FILE))?.includes('"podCIDR"') ?? false;
  return [
    await privateRuntimeCheck(probe),
    ...(await routeChecks(probe, networks, hasPodCidr)),
    ...(await firewallChecks(probe, networks.podNetwork)),
  ];
}

async function privateRuntimeCheck(probe: ComputerProbe): Promise<Check> {
  try {
    return ok('runtime', (await selectOciRuntimes(probe)).summary);
  } catch (error) {
    if (!hasCode(error, 'SETUP')) throw error;
    const { found = error.message, remedy = '' } = error.details;
    return missing('runtime', String(found), String(remedy));
  }
}

async function existingRuntimeCheck(probe: ComputerProbe, socket: string, clock: Clock): Promise<Check> {
  try {
    const driver = await cgroupDriverOf({ socket, clock });
    const found = `${socket} uses the ${driver} cgroup driver`;
    if (driver === 'cgroupfs') return ok('runtime', found);
    const { exitCode } = await probe.run('busctl', ['status', 'org.freedesktop.systemd1']);
    if (exitCode === 0) return ok('runtime', found);
    const fix = 'start dbus, or set SystemdCgroup = false in the configuration of the runtime';
    return missing('runtime', `${found}, but systemd does not answer on D-Bus`, fix);
  } catch (error) {
    if (!hasCode(error, 'SETUP')) throw error;
    return missing(
      'runtime',
      error.message,
      'start the runtime with its CRI plugin enabled, or correct --cri-socket',
    );
  }
}

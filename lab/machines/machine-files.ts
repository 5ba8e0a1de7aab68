// Writes the files that a machine needs at boot: the plan of its node, and its units, which are the programs that it
// runs. They are rewritten before each start. Files that the programs create are left unchanged.
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { AgentLimits } from '../../actors/node/agent/limits.ts';
import { createStateDirectory, nodeResourceNames, writePlan } from '../../daemon/state/state-directory.ts';
import { programPath, roleArguments } from '../../daemon/supervision/roles.ts';
import { INJECTED_KILLS } from '../../drivers/runtime/injected-kills.ts';
import { KUBELET_LIMITS, NODE_GRACE_PERIOD_MS, PROXY_DELAY_MS } from '../engine/kubernetes-profile.ts';
import { installClock } from './clock.ts';
import { registryUnit } from './images.ts';
import { LEAF_URL, leafUnit } from './leaf-unit.ts';
import { memberUnit } from './members.ts';
import {
  firstHost,
  hostNameOf,
  type LabPlan,
  labPaths,
  type MachinePlan,
  registryUrl,
  SWITCH,
} from './plan.ts';

/** Pipes the file $0 to a command once it exists, so that the command loads while the first host starts. */
const WITH_TOKEN = '{ until [ -s "$0" ]; do sleep 0.05; done; cat "$0"; } | "$@"';

const GRACE_PERIOD_FLAG = '--node-monitor-grace-period';
const KUBERNETES_HOST = [GRACE_PERIOD_FLAG, `${NODE_GRACE_PERIOD_MS / 1_000}s`];

/** kubelet's heartbeats can be too rare for the user's own grace period, so the nodes then keep Troupe's. */
function kubernetesLimits({ hostArgs }: LabPlan): Partial<AgentLimits> {
  const limits = hostArgs?.includes(GRACE_PERIOD_FLAG) ? { drainMs: KUBELET_LIMITS.drainMs } : KUBELET_LIMITS;
  return { ...limits, rulesDebounceMs: PROXY_DELAY_MS };
}

/** The switch runs the registry. */
export function writeSwitchFiles(plan: LabPlan): void {
  writeUnits(plan, SWITCH, { registry: registryUnit(plan) });
}

export function writeMachineFiles(plan: LabPlan, machine: MachinePlan): void {
  const { name, roles } = machine;
  const stateDirectory = createStateDirectory(labPaths(plan.directory).machine(name));
  if (roles.includes('node') && !machine.isMember) {
    writePlan(stateDirectory, {
      cluster: plan.cluster,
      node: name,
      privateServer: false,
      runtime: 'containerd',
      flags: {},
      capacity: plan.capacity,
      registryMirrors: { _default: registryUrl(plan) },
      ...(plan.profile === 'kubernetes' && { limits: kubernetesLimits(plan) }),
      ...nodeResourceNames(stateDirectory.directory),
    });
  }
  writeUnits(plan, name, machine.isMember ? { member: memberUnit(plan, name) } : unitsOf(plan, machine));
}

/** Hosts and nodes join on their first start, except for the first host, which initializes the cluster. */
function unitsOf(plan: LabPlan, machine: MachinePlan): Record<string, string[]> {
  const { name, roles } = machine;
  const stateDirectory = createStateDirectory(labPaths(plan.directory).machine(name));
  const node = [process.execPath, ...installClock(stateDirectory.directory)];
  const directory = ['--directory', stateDirectory.directory];
  const tokenOf = (role: 'host' | 'node') => labPaths(plan.directory).token(name, role);
  const member = (role: 'host' | 'node', memberName: string, joins: boolean) => {
    const flags = ['--context-file', stateDirectory.contextOf(role), '--name', memberName];
    const command = [...node, ...roleArguments(role, stateDirectory.directory, flags)];
    return joins ? ['sh', '-c', WITH_TOKEN, tokenOf(role), ...command, '--token', '-'] : command;
  };
  const units: Record<string, string[]> = {};
  if (roles.includes('nats')) {
    const server = plan.natsServer ? [`NATS_SERVER=${plan.natsServer}`] : [];
    units.nats = [...server, ...node, programPath(), 'lab', 'serve-nats', ...directory, '--name', plan.name];
  }
  const isFirst = firstHost(plan).name === name;
  if (roles.includes('host'))
    units.host = [
      ...member('host', hostNameOf(machine), !isFirst),
      '--api-listen',
      machine.address,
      ...(plan.profile === 'kubernetes' ? KUBERNETES_HOST : []),
      ...(plan.hostArgs ?? []),
    ];
  if (roles.includes('node'))
    units.node = [`${INJECTED_KILLS}=${labPaths(plan.directory).kills(name)}`, ...member('node', name, true)];
  if (units.node && plan.leaves?.includes(name)) {
    units.leaf = leafUnit(plan, name);
    units.node.push('--server', LEAF_URL);
  }
  return units;
}

function writeUnits(plan: LabPlan, name: string, units: Readonly<Record<string, readonly string[]>>): void {
  const directory = labPaths(plan.directory).units(name);
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  for (const [unit, args] of Object.entries(units)) {
    const draft = join(directory, `.${unit}`);
    writeFileSync(draft, args.map((arg) => `${arg}\0`).join(''), { mode: 0o600 });
    renameSync(draft, join(directory, unit));
  }
}

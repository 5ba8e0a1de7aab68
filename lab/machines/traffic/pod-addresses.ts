// Finds the addresses of the lab's pods in libcni's cache. It has each address before the pod's containers start, and
// also while a fault keeps the pod's status from being updated.
import { readFileSync, statSync } from 'node:fs';
import { isIPv4 } from 'node:net';
import { join } from 'node:path';
import { nodeResourceNames } from '../../../daemon/state/state-directory.ts';
import { namesIn } from '../../../daemon/state/state-files.ts';
import { stateDirectoryOf } from '../machine-state.ts';
import { type LabPlan, labPaths, namespaceOf } from '../plan.ts';
import { linksIn } from '../tools.ts';
import type { PodAddress } from './rules.ts';

const RESULTS = '/var/lib/cni/results';

interface CachedResult {
  readonly cniArgs: readonly [string, string][];
  readonly result: {
    readonly interfaces: readonly { readonly name: string; readonly sandbox?: string }[];
    readonly ips: readonly { readonly address: string }[];
  };
}

export function bridgeOf(plan: LabPlan, machine: string): string {
  return nodeResourceNames(stateDirectoryOf(labPaths(plan.directory).machine(machine))).bridge;
}

/** The sandboxes of a connected machine. Errors: `SETUP`. */
export async function podAddresses(plan: LabPlan, machine: string): Promise<PodAddress[]> {
  const cached = resultFiles([bridgeOf(plan, machine)]).flatMap((file) => readResult(file) ?? []);
  const links = await linksIn(namespaceOf(plan.name, machine));
  return cached.flatMap(({ cniArgs, result: { interfaces, ips } }) => {
    // The cache outlasts a power cut, and the sandbox's link does not.
    if (!interfaces.every(({ name, sandbox }) => sandbox || links.includes(name))) return [];
    const addresses = ips.map(({ address }) => address.split('/')[0]!).filter(isIPv4);
    return [{ machine, pod: podOf(cniArgs), addresses }];
  });
}

/** Changes whenever a sandbox is added or removed. It starts no program, so it can be polled. */
export function sandboxesVersion(plan: LabPlan): string {
  return allResultFiles(plan)
    .map((file) => `${file} ${statSync(file, { throwIfNoEntry: false })?.size}`)
    .join();
}

/** `pod` is `namespace/name`. */
export function hasSandbox(plan: LabPlan, pod: string): boolean {
  return allResultFiles(plan).some((file) => podOf(readResult(file)?.cniArgs ?? []) === pod);
}

function podOf(cniArgs: CachedResult['cniArgs']): string {
  const { K8S_POD_NAMESPACE: namespace, K8S_POD_NAME: name } = Object.fromEntries(cniArgs);
  return `${namespace}/${name}`;
}

function allResultFiles(plan: LabPlan): string[] {
  return resultFiles(plan.machines.map(({ name }) => bridgeOf(plan, name)));
}

function resultFiles(bridges: readonly string[]): string[] {
  return namesIn(RESULTS)
    .filter((name) => bridges.some((bridge) => name.startsWith(`${bridge}-`)))
    .map((name) => join(RESULTS, name));
}

/** Undefined while the file is being written or removed. */
function readResult(file: string): CachedResult | undefined {
  try {
    return JSON.parse(readFileSync(file, 'utf8')) as CachedResult;
  } catch {
    return undefined;
  }
}

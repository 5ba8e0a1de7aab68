// What a node uses, or would use at its first start. A file that cannot be read counts as absent: a start reports it.
import type { NodeConfig } from '../../drivers/computer/node-config.ts';
import {
  APPARMOR_SWITCH,
  type NodeDefaults,
  newNodeDefaults,
  storedNodeDefaults,
} from '../../drivers/computer/node-defaults.ts';
import { readConfigAdditions } from '../../drivers/runtime/containerd/config-additions.ts';
import { CRI } from '../../drivers/runtime/containerd/containerd-config.ts';
import { dottedKey, stringOf } from '../../drivers/runtime/containerd/toml-keys.ts';
import { earlierNodeDefaults } from '../../migrations/state-directory/node-defaults.ts';
import { orElse } from '../../schemas/errors.ts';
import { statePaths } from '../state/state-directory.ts';
import type { ComputerProbe } from './check.ts';

/** Undefined for a new node. */
export function existingDefaults(directory: string): NodeDefaults | undefined {
  const { node } = statePaths(directory);
  return earlierNodeDefaults(node) ?? orElse(undefined, () => storedNodeDefaults(node));
}

export async function defaultsOf(probe: ComputerProbe, directory: string): Promise<NodeDefaults> {
  return (
    existingDefaults(directory) ??
    newNodeDefaults((await probe.read(APPARMOR_SWITCH))?.startsWith('Y') ?? false)
  );
}

/** The value with which the additions to containerd's configuration override a default. */
export function addedChoice(
  { containerdConfig }: NodeConfig,
  key: 'snapshotter' | 'default_runtime_name',
): string | undefined {
  if (containerdConfig === undefined) return undefined;
  const additions = orElse(undefined, () => readConfigAdditions(containerdConfig));
  const entry = additions?.entries.find(({ path }) => dottedKey(path) === `${CRI}.containerd.${key}`);
  return entry && stringOf(entry.value);
}

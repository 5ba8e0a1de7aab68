// Converts a Node to the fields that the scheduler's filters and scores read. Pure.

import { hashOf } from '../../../messaging/identity.ts';
import type { Node } from '../../../schemas/node.ts';
import { bytesOf, cpuMillis, parseQuantity } from '../../../schemas/quantity.ts';
import { isRefusedVersion } from '../../../schemas/version.ts';
import { interned } from './images.ts';
import type { Candidate } from './scheduler-snapshot.ts';
import { blocksScheduling, effectiveTaints } from './taints.ts';

/** An invalid quantity counts as zero. */
function amount(text: string | undefined, read: (text: string) => number): number {
  return text !== undefined && parseQuantity(text).ok ? read(text) : 0;
}

/** Implied by an agent that is too old. It is not stored, so it ends with the agent's upgrade. */
const OLDER_AGENT = 'troupe.dev/older-agent';
const STANDARD_RESOURCES = new Set(['cpu', 'memory', 'pods', 'ephemeral-storage']);

export function toCandidate(node: Node): Omit<Candidate, 'used'> {
  const spec = node.spec ?? {};
  const status = node.status ?? {};
  const { cpu, memory, pods, 'ephemeral-storage': storage } = status.allocatable ?? {};
  const extended = Object.entries(status.allocatable ?? {}).filter(([name]) => !STANDARD_RESOURCES.has(name));
  const version = status.nodeInfo?.kubeletVersion;
  const refusal = isRefusedVersion(version)
    ? [{ key: OLDER_AGENT, value: version, effect: 'NoSchedule' }]
    : [];
  const taints = [...refusal, ...effectiveTaints(spec.taints ?? [], status.conditions ?? [])];
  const images = (status.images ?? []).flatMap(({ names = [], sizeBytes = 0 }) =>
    names.map((name): [string, number] => [interned(name), sizeBytes]),
  );
  return {
    name: node.metadata.name,
    nameHash: hashOf(node.metadata.name),
    unschedulable: spec.unschedulable === true,
    labels: node.metadata.labels ?? {},
    zone: node.metadata.labels?.['topology.kubernetes.io/zone'],
    taints: taints.filter(blocksScheduling),
    softTaints: taints.filter((taint) => !blocksScheduling(taint)),
    allocatable: {
      cpuMillis: amount(cpu, cpuMillis),
      memoryBytes: amount(memory, bytesOf),
      pods: amount(pods, bytesOf),
      ...(storage !== undefined && { storageBytes: amount(storage, bytesOf) }),
      extended: Object.fromEntries(extended.map(([name, text]) => [name, amount(text, bytesOf)])),
    },
    images: new Map(images),
  };
}

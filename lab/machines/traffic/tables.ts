// Writes the traffic faults to the network namespaces of a lab's nodes, and reads their counters. The rules are outside
// the pods, so they outlast a sandbox.
import { existsSync } from 'node:fs';
import { BRIDGE_NETFILTER_SYSCTL } from '../../../drivers/network/bridge-netfilter.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { type LabPlan, namespaceOf, SWITCH } from '../plan.ts';
import { allFinished, runInNamespace } from '../tools.ts';
import { startDelayQueue, stopDelayQueue } from './delay-queue.ts';
import { bridgeOf, podAddresses } from './pod-addresses.ts';
import {
  delayOf,
  type LeasedTraffic,
  matchesOf,
  namesPods,
  TRAFFIC_TABLE,
  taggedPods,
  trafficScript,
} from './rules.ts';
import { assignSenderTags } from './sender-tags.ts';

/** Replaces the faults `before` on the connected nodes. Errors: `SETUP`. */
export async function applyTraffic(
  plan: LabPlan,
  connected: readonly string[],
  before: readonly LeasedTraffic[],
  faults: readonly LeasedTraffic[],
  clock: Clock,
): Promise<void> {
  if (before.length + faults.length === 0) return;
  const hasPods = faults.some(namesPods);
  if (hasPods && !existsSync(BRIDGE_NETFILTER_SYSCTL))
    throw new TroupeError(
      'SETUP',
      'cannot filter the traffic between pods of one node: the kernel module br_netfilter cannot be loaded',
    );
  const nodes = plan.machines.flatMap(({ name, roles }) =>
    roles.includes('node') && connected.includes(name) ? name : [],
  );
  const pods = hasPods ? (await Promise.all(nodes.map((machine) => podAddresses(plan, machine)))).flat() : [];
  const tagged = faults.flatMap(taggedPods).filter((name) => pods.some(({ pod }) => pod === name));
  const tags = assignSenderTags(plan, tagged);
  const ended = before.filter(({ lease }) => !faults.some((fault) => fault.lease === lease));
  const writes = nodes.map(async (machine) => {
    const options = { machine, bridge: bridgeOf(plan, machine), faults, ended, pods, tags };
    const nft = (script: string) =>
      runInNamespace(namespaceOf(plan.name, machine), 'nft', ['-f', '-'], script);
    const hasDelay = faults.some((fault) => delayOf(fault) > 0 && matchesOf(fault, options).length > 0);
    if (hasDelay) await startDelayQueue(plan, machine);
    await nft(trafficScript(options));
    if (!hasDelay && before.some(delayOf)) await stopDelayQueue(plan, machine, clock);
    if (faults.length === 0) await nft(`delete table ${TRAFFIC_TABLE}\n`);
  });
  await allFinished(writes);
}

/** The packets of each counter on a machine since its boot, or on the switch. Empty if the machine is off. */
export async function packetCounts(plan: LabPlan, machine: string): Promise<Map<string, number>> {
  const command = `list counters table ${machine === SWITCH ? 'netdev cuts' : TRAFFIC_TABLE}`;
  const listing = await runInNamespace(namespaceOf(plan.name, machine), 'nft', [command]).catch(() => '');
  const counters = [...listing.matchAll(/counter (\w+) \{\s*packets (\d+)/g)];
  return new Map(counters.map(([, lease, packets]) => [lease!, Number(packets)]));
}

// Numbers the pods whose packets carry a tag. The numbers are stored, because the machines get new rules at different
// times, and must agree on them meanwhile. Changes need the lock of the lab's faults.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { writeDurablySync } from '../../../messaging/nats-server/durable-file.ts';
import { sameJson } from '../../../schemas/json.ts';
import { type LabPlan, labPaths, SWITCH } from '../plan.ts';
import type { SenderTags } from './rules.ts';

const fileOf = (plan: LabPlan) => join(labPaths(plan.directory).machine(SWITCH), 'sender-tags.json');

export function readSenderTags(plan: LabPlan): SenderTags {
  return existsSync(fileOf(plan)) ? (JSON.parse(readFileSync(fileOf(plan), 'utf8')) as SenderTags) : {};
}

/** A pod keeps its number, and a new one gets the lowest that was free before this change. */
export function assignSenderTags(plan: LabPlan, pods: readonly string[]): SenderTags {
  const before = readSenderTags(plan);
  const taken = new Set(Object.values(before));
  let last = 0;
  const nextFree = (): number => (taken.has(++last) ? nextFree() : last);
  const tags = Object.fromEntries([...new Set(pods)].map((pod) => [pod, before[pod] ?? nextFree()]));
  if (!sameJson(tags, before)) writeDurablySync(fileOf(plan), JSON.stringify(tags));
  return tags;
}

// The gauges of the nodes that a host owns. A host serves them, because a node that is unwell may serve nothing.
import { idOfKey } from '../../messaging/identity.ts';
import { type Family, family, LabeledCounter, type Sample } from '../../messaging/telemetry/metrics.ts';
import { isConditionTrue } from '../../schemas/conditions.ts';
import { type Node, nodeProblems } from '../../schemas/node.ts';
import type { Host } from '../resources/index.ts';

export function nodeFamilies(host: Host): Family[] {
  const ready: Sample[] = [];
  const problems = new LabeledCounter('node', 'condition');
  for (const entry of host.view.all('nodes')) {
    const id = idOfKey(entry.key);
    if (!host.hasLease(id)) continue;
    const node = entry.record.object as Node;
    const isReady = isConditionTrue(node.status?.conditions, 'Ready');
    ready.push({ labels: { node: id.name }, value: Number(isReady) });
    for (const { type } of nodeProblems(node)) problems.add([id.name, type]);
  }
  return [
    family('gauge', 'node_ready', 'Whether the node is Ready.', ready),
    family('gauge', 'node_problem', 'A condition with which the node reports a problem.', problems.samples),
  ];
}

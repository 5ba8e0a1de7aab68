// The rules of a scenario that involve more than one field.
import type { Findings } from '../../schemas/findings.ts';
import { flattenSteps, type Scenario, type Step } from './scenario.ts';

export function checkScenario(scenario: Scenario, findings: Findings): void {
  const { cluster, images, steps, invariants, durationMs } = scenario;
  const nodes = cluster.nodes.map(({ name }) => name);
  const hosts = Array.from({ length: cluster.hosts }, (_, index) => `h${index + 1}`);
  for (const [index, name] of nodes.entries()) {
    if (hosts.includes(name))
      findings.invalid(`spec.cluster.nodes[${index}].name`, name, 'is the name of a host');
  }
  for (const [index, { crashPercent, crashAfterMs }] of images.entries()) {
    if (crashPercent === undefined || crashAfterMs !== undefined) continue;
    findings.required(`spec.images[${index}].crashAfter`, 'crashPercent needs it');
  }
  for (const [
    index,
    { probes = [], quorum, pullTimeMs, namespace, selector, container },
  ] of images.entries()) {
    if (pullTimeMs !== undefined && (namespace ?? selector ?? container) !== undefined)
      findings.forbidden(
        `spec.images[${index}].pullTime`,
        'applies to the whole image: give it an entry of its own',
      );
    if (quorum === undefined && probes.some(({ needsQuorum }) => needsQuorum))
      findings.required(`spec.images[${index}].quorum`, 'needsQuorum needs it');
  }
  for (const one of invariants) {
    if (one.type !== 'effect-count') continue;
    const { id, min, max } = one;
    if ((min ?? max) === undefined) findings.required(id, 'set min or max');
    else if ((min ?? 0) > (max ?? Infinity)) findings.invalid(`${id}.min`, min, 'must not exceed max');
  }
  const [, second] = invariants.filter(({ type }) => type === 'request-outcomes');
  if (second) findings.duplicate(`${second.id}.type`, second.type);
  for (const step of steps) earliestEnd(step, 0, durationMs, findings);
  for (const step of flattenSteps(steps)) {
    for (const name of (step.type === 'node-upgrade' && step.nodes) || []) {
      if (!nodes.includes(name)) findings.unsupported(`${step.id}.nodes`, name, nodes);
    }
    if (!('target' in step)) continue;
    const { id, target, count } = step;
    const peers = 'peers' in step ? step.peers : undefined;
    if (peers?.kind === 'Node' && peers.name !== undefined && !nodes.includes(peers.name))
      refuseNode(`${id}.peers.name`, peers.name, nodes, findings);
    if (target.state !== undefined && String(count).endsWith('%'))
      findings.invalid(`${id}.count`, count, 'may not be a percentage if the target has a state');
    const names = target.kind === 'Node' ? nodes : target.kind === 'Host' ? hosts : undefined;
    if (!names) continue;
    if (target.name !== undefined && !names.includes(target.name)) {
      if (target.kind === 'Node' && !/^n\d+$/.test(target.name))
        refuseNode(`${id}.target.name`, target.name, nodes, findings);
      else findings.unsupported(`${id}.target.name`, target.name, names);
    }
    if (typeof count === 'number' && count > names.length) {
      findings.invalid(`${id}.count`, count, `the cluster has only ${names.join(', ')}`);
    }
  }
}

/** For a name that may be a pod's, in a step whose targets are nodes by default. */
function refuseNode(path: string, name: string, nodes: readonly string[], findings: Findings): void {
  findings.invalid(
    path,
    name,
    `the nodes are ${nodes.join(', ')}. For a pod, write {kind: Pod, name: ${name}}`,
  );
}

/** Returns the earliest time at which a step can end, and reports steps that could never start. */
function earliestEnd(step: Step, fromMs: number, limitMs: number, findings: Findings): number {
  const startMs = fromMs + (step.atMs ?? 0);
  if (startMs >= limitMs) {
    const detail = `starts at ${startMs / 1_000}s or later, but spec.duration is ${limitMs / 1_000}s`;
    findings.forbidden(step.id, detail);
    return startMs;
  }
  if (!('steps' in step)) return startMs + (('durationMs' in step && step.durationMs) || 0);
  const endOf = (atMs: number, member: Step): number => earliestEnd(member, atMs, limitMs, findings);
  if (step.type === 'serial') return step.steps.reduce(endOf, startMs);
  const ends = step.steps.map((member) => endOf(startMs, member));
  return step.type === 'random' ? Math.min(...ends) : Math.max(...ends);
}

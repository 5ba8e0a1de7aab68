// The findings and gaps that only the simulation sees.
import type { Event } from '../../schemas/event.ts';
import { stepGap } from '../engine/no-effect.ts';
import { isFault } from '../engine/plan.ts';
import type { RunProblem, RunResult } from '../engine/result.ts';
import { victimKind } from '../engine/targets.ts';
import { flattenSteps, type Scenario } from '../scenarios/scenario.ts';
import type { SimWorld } from './world.ts';

const FAILED_PROBE = /^Container (\S+) failed (\w+) probe/;

/** One finding for each workload that had an exit without a fault. The `crashAfter` of an image is a fault. */
export function exitFindings({ runtimes, events }: SimWorld): RunProblem[] {
  if (runtimes.suspects.length === 0) return [];
  const probes = new Map<string, string>();
  for (const { involvedObject, message = '' } of events.list() as Event[]) {
    const [, container, probe] = FAILED_PROBE.exec(message) ?? [];
    if (probe) probes.set(`${involvedObject?.uid} ${container}`, probe);
  }
  const findings = new Map<string, RunProblem>();
  for (const { identity, workload, isOutOfMemory } of runtimes.suspects) {
    const probe = probes.get(`${identity.podUid} ${identity.name}`);
    if (!isOutOfMemory && !probe) continue;
    const label = workload ?? `Pod ${identity.namespace}/${identity.pod}`;
    const cause = isOutOfMemory ? 'ran out of memory' : `was killed by its ${probe} probe`;
    const name = `exit:${label.split(' ').at(-1)}`;
    const message = `container ${identity.name} of ${label} ${cause}, and no fault caused that`;
    findings.set(name, { type: 'exit', name, message, needsStrict: true });
  }
  return [...findings.values()];
}

export function simulationGaps(world: SimWorld, scenario: Scenario, run: RunResult): RunProblem[] {
  const incomplete = [...world.gaps].map((message) => ({ type: 'incomplete', message }));
  if (run.violation) return incomplete;
  const unused = [...world.runtimes.unusedImages].map(({ image }) => ({
    type: 'unused-image',
    name: `unused-image:${image}`,
    message: `spec.images: no container used "${image}". Correct the entry, or remove it`,
  }));
  return [...incomplete, ...unused, ...idleNodeGaps(scenario, run)];
}

/** If the seed picks the node, another seed picks one with pods. */
function idleNodeGaps(scenario: Scenario, { steps, timeline }: RunResult): RunProblem[] {
  return flattenSteps(scenario.steps).flatMap((step) => {
    if (!isFault(step) || !('target' in step) || victimKind(step) !== 'Node') return [];
    if (step.target.kind !== 'Node' || !(step.target.name ?? step.target.selector)) return [];
    const nodes = steps
      .flatMap(({ stepId, spans }) => (stepId === step.id ? spans : []))
      .map(({ target }) => target);
    if (nodes.length === 0 || timeline.pods.some(({ node }) => nodes.includes(node))) return [];
    const advice = 'Target a workload, as in {kind: Pod, selector: app=web}';
    const text = `hit only ${[...new Set(nodes)].join(', ')}, where no pod ran. ${advice}`;
    return stepGap('idle-node', step, text);
  });
}

// The first test of a patch: its experiment runs again with it, and the requests succeed. comparison.ts has the second.
import { TroupeError } from '../../schemas/errors.ts';
import { type Edit, isAdvisory, keyOf, type Observation, type Patch } from './findings.ts';
import { durationText } from './measure.ts';
import { type Run, SetupFailedError } from './trial.ts';

export interface Attempt {
  readonly observations: readonly Observation[];
  readonly last?: Run;
}

export const unverified = (edits: readonly Edit[], reason: string): Patch => ({
  edits,
  fixed: false,
  reason,
});

/**
 * `known` is what the experiment found without the patch. If the patch uncovers a finding that has a patch of its own,
 * as a rollout that finishes can drop requests, the two are verified together.
 */
export async function verify(
  observation: Observation,
  { known, isPlanned }: { readonly known: readonly Observation[]; readonly isPlanned?: boolean },
  rerun: (edits: readonly Edit[]) => Promise<Attempt>,
  edits = observation.edits!,
): Promise<Patch> {
  const attempt = await rerun(edits).catch((error: unknown) =>
    error instanceof SetupFailedError || error instanceof TroupeError ? undefined : Promise.reject(error),
  );
  if (!attempt) return unverified(edits, 'The manifests do not start with this patch');
  const { observations, last } = attempt;
  if (observations.some((one) => keyOf(one) === keyOf(observation)))
    return unverified(edits, 'The rerun with this patch still has the finding');
  const uncovered = observations.filter(
    (one) => !isAdvisory(one) && !known.some((other) => keyOf(other) === keyOf(one)),
  );
  const hooks = uncovered.flatMap((one) => (one.id === 'missing-prestop' ? one.edits! : []));
  if (hooks.length > 0 && edits === observation.edits)
    return verify(observation, { known, isPlanned }, rerun, [...edits, ...hooks]);
  if (uncovered[0]) return unverified(edits, `The rerun with this patch has the finding ${uncovered[0].id}`);
  const workload = last?.app.workloads.find(
    ({ label }) => label === (observation.workload ?? observation.object),
  );
  for (const { metadata } of workload?.services ?? []) {
    const service = `${metadata.namespace}/${metadata.name}`;
    const { longestGapMs = 0, misconfiguration } =
      last!.services.find((one) => one.service === service) ?? {};
    const isDown =
      last!.timeline.services.find((one) => one.service === service)?.spans.at(-1)?.available === false;
    if (!misconfiguration && longestGapMs > 0 && (isPlanned || isDown))
      return unverified(
        edits,
        `With this patch, Service ${service} has no endpoint for ${durationText(longestGapMs)}`,
      );
  }
  return { edits, fixed: true };
}

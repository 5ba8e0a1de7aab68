// Rejects a workload that has more replicas than the cluster allows. An existing workload over the limit can still be
// updated, scaled down and deleted.
import { Findings } from '../../schemas/findings.ts';
import { invalid } from '../../schemas/validate.ts';
import type { Admission } from '../resources/index.ts';

/** `path` names the field that sets the number of pods. */
export function limitReplicas(path = 'spec.replicas'): Admission {
  const steps = path.split('.');
  const countIn = (object: unknown): number =>
    (steps.reduce((value, step) => (value as Record<string, unknown> | undefined)?.[step], object) as
      | number
      | undefined) ?? 0;
  return {
    validate({ kind, oldObject: before, object: after }, { limits: { maxReplicas } }) {
      const count = countIn(after);
      if (count <= maxReplicas || count <= countIn(before)) return;
      const findings = new Findings();
      findings.invalid(
        path,
        count,
        `must be less than or equal to ${maxReplicas} (the --max-replicas limit)`,
      );
      throw invalid(kind, after.metadata.name, findings.causes);
    },
  };
}

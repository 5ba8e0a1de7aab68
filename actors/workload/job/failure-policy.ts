// Evaluates a Job's podFailurePolicy for a failed pod. The first matching rule applies. Pure.
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { PodFailurePolicy } from '../../../schemas/workload/job-spec.ts';

type Rule = PodFailurePolicy['rules'][number];

interface Exit {
  readonly name: string;
  readonly exitCode: number;
}

export interface Failure {
  readonly exits: readonly Exit[];
  readonly conditions: readonly { readonly type: string; readonly status: string }[];
}

export function failureOf({ status }: Pod): Failure {
  const { initContainerStatuses = [], containerStatuses = [], conditions = [] } = status ?? {};
  const exits = [...initContainerStatuses, ...containerStatuses].flatMap(({ name, state }) =>
    state?.terminated?.exitCode ? [{ name, exitCode: state.terminated.exitCode }] : [],
  );
  return { exits, conditions: conditions.map(({ type, status }) => ({ type, status })) };
}

/** `why` is Kubernetes' message for the condition of a Job that fails because of the rule. */
export function matchFailurePolicy(
  { rules }: PodFailurePolicy,
  { exits, conditions }: Failure,
  pod: string,
): { action: Rule['action']; why: string } | undefined {
  for (const [at, { action, onExitCodes, onPodConditions = [] }] of rules.entries()) {
    const by = `matching ${action} rule at index ${at}`;
    const exit = onExitCodes && exits.find((one) => matchesExitCodes(onExitCodes, one));
    if (exit) {
      return {
        action,
        why: `Container ${exit.name} for pod ${pod} failed with exit code ${exit.exitCode} ${by}`,
      };
    }
    const condition = conditions.find((one) =>
      onPodConditions.some(({ type, status }) => type === one.type && status === one.status),
    );
    if (condition) return { action, why: `Pod ${pod} has condition ${condition.type} ${by}` };
  }
  return undefined;
}

function matchesExitCodes(
  { containerName, operator, values }: NonNullable<Rule['onExitCodes']>,
  exit: Exit,
): boolean {
  if (containerName && containerName !== exit.name) return false;
  return values.includes(exit.exitCode) === (operator === 'In');
}

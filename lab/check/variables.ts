// Finds the references between environment variables that kubelet leaves as text, because it expands them in order.
import { labelOf } from '../engine/objects.ts';
import { type Application, containerFields, type Workload } from './application.ts';
import { keysOf } from './created-stubs.ts';
import type { Observation } from './findings.ts';
import { isStub } from './input.ts';
import { referencesIn } from './references.ts';
import type { Run } from './trial.ts';

/** `$$` is an escaped dollar sign. */
const REFERENCE = /\$(?:\$|\(([^)]*)\))/g;

/** A name that the container does not define at all may be meant for a shell, or be added by a webhook. */
export function variableOrder(run: Run, { objects }: Application, workload: Workload): Observation[] {
  return containerFields(workload).flatMap(({ container: { env = [], envFrom = [] }, path }) => {
    const mayBeImported = (variable: string): boolean =>
      envFrom.some((entry) =>
        [...referencesIn(entry, '', true)].some(({ kind, name }) => {
          const source = objects.find((one) => labelOf(one) === `${kind} ${workload.namespace}/${name}`);
          return (
            !source ||
            isStub(source) ||
            keysOf(source).some((key) => `${entry.prefix ?? ''}${key}` === variable)
          );
        }),
      );
    const names = env.map(({ name }) => name);
    return env.flatMap(({ name, value = '' }, index): Observation[] => {
      const later = [...value.matchAll(REFERENCE)]
        .flatMap(([, used]) => used ?? [])
        .find((used) => names.indexOf(used) > index && !mayBeImported(used));
      if (!later || names.lastIndexOf(name) > index) return [];
      return [
        {
          id: 'variable-order',
          severity: 'warning',
          object: workload.label,
          path: `${path}.env[${index}].value`,
          effect: `${name} contains the text $(${later}) instead of its value`,
          cause: `${later} is defined after ${name}, and only earlier variables are expanded`,
          advice: `Move ${later} before ${name}`,
          run,
        },
      ];
    });
  });
}

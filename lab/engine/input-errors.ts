// Checks a scenario against the manifests, to find mistakes such as a reference to a Service that does not exist.
import { TroupeError } from '../../schemas/errors.ts';
import type { KindTable } from '../../schemas/kinds.ts';
import { flattenSteps, type Scenario } from '../scenarios/scenario.ts';
import type { ObjectIndex } from './objects.ts';
import { victimKind } from './targets.ts';

/** `field` is a path in the scenario file. */
export function invalidField(field: string, message: string): TroupeError {
  const causes = [{ reason: 'FieldValueInvalid' as const, field, message }];
  return new TroupeError('INVALID', `${field}: ${message}`, { details: { causes } });
}

/** Errors: `INVALID`. */
export function checkReferences(scenario: Scenario, objects: ObjectIndex, kinds: KindTable): void {
  const steps = flattenSteps(scenario.steps);
  const later = steps.flatMap((step) => (step.type === 'apply' ? step.objects : []));
  const checkKind = (field: string, word: string): string => {
    const found = kinds.find(word) ?? later.find(({ kind }) => kind.toLowerCase() === word.toLowerCase());
    if (!found) throw invalidField(field, `the cluster has no kind "${word}"`);
    return found.kind;
  };
  const checkObject = (field: string, kind: string, path: string): void => {
    const name = path.split('/')[1]!;
    if (objects.get(kind, path) ?? objects.get(kind, name)) return;
    if (later.some((one) => one.kind === kind && one.metadata.name === name)) return;
    throw invalidField(field, `the manifests create no ${kind} ${path}`);
  };
  for (const spec of scenario.invariants) {
    if (spec.type === 'service-available' && spec.service)
      checkObject(`${spec.id}.service`, 'Service', spec.service);
  }
  for (const [index, { dependsOn = [] }] of scenario.images.entries()) {
    for (const service of dependsOn) checkObject(`spec.images[${index}].dependsOn`, 'Service', service);
  }
  for (const step of steps) {
    if ('object' in step) {
      const { kind, namespace, name } = step.object;
      checkObject(`${step.id}.object`, checkKind(`${step.id}.object`, kind), `${namespace}/${name}`);
    }
    if (!('target' in step)) continue;
    const { kind, namespace, selector, state } = step.target;
    const field = `${step.id}.target`;
    const spelling = kind === 'Host' ? kind : checkKind(`${field}.kind`, kind);
    if (spelling !== kind) throw invalidField(`${field}.kind`, `write the kind as "${spelling}"`);
    if (kind !== 'Host') continue;
    if (victimKind(step) !== 'Host') throw invalidField(`${field}.kind`, `${step.type} cannot hit a Host`);
    if (namespace ?? selector ?? state) throw invalidField(field, 'a Host can only be selected by name');
  }
}

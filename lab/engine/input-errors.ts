// Checks a scenario against the manifests, to find mistakes such as a reference to a Service that does not exist.
import { TroupeError } from '../../schemas/errors.ts';
import type { KindTable } from '../../schemas/kinds.ts';
import { appliedObjects, flattenSteps, type Scenario } from '../scenarios/scenario.ts';
import type { ObjectIndex } from './objects.ts';
import { servicePortOf } from './service-ports.ts';
import { type TargetedStep, victimKind } from './targets.ts';
import type { LabWorld } from './world.ts';
import { nodesByZone } from './zones.ts';

/** `field` is a path in the scenario file. */
export function invalidField(field: string, message: string, details: object = {}): TroupeError {
  const causes = [{ reason: 'FieldValueInvalid' as const, field, message }];
  return new TroupeError('INVALID', `${field}: ${message}`, { details: { ...details, causes } });
}

/** Errors: `INVALID`. */
export function checkReferences(scenario: Scenario, world: LabWorld, kinds: KindTable): void {
  const { objects } = world;
  const steps = flattenSteps(scenario.steps);
  const later = appliedObjects(scenario.steps);
  const checkKind = (field: string, word: string): string => {
    const found = kinds.find(word) ?? later.find(({ kind }) => kind.toLowerCase() === word.toLowerCase());
    if (!found) throw invalidField(field, `the cluster has no kind "${word}"`, { isUnknownKind: true });
    return found.kind;
  };
  const checkObject = (field: string, kind: string, path: string): void => {
    const name = path.split('/')[1]!;
    if (objects.get(kind, path) ?? objects.get(kind, name)) return;
    if (later.some((one) => one.kind === kind && one.metadata.name === name)) return;
    throw invalidField(field, `the manifests create no ${kind} ${path}`);
  };
  const checkTarget = (field: string, step: TargetedStep): void => {
    const { kind, namespace, selector, state } = step.target;
    const spelling = kind === 'Host' ? kind : checkKind(`${field}.kind`, kind);
    if (spelling !== kind) throw invalidField(`${field}.kind`, `write the kind as "${spelling}"`);
    if (kind !== 'Host') return;
    if (victimKind(step) !== 'Host') throw invalidField(`${field}.kind`, `${step.type} cannot hit a Host`);
    if (namespace ?? selector ?? state) throw invalidField(field, 'a Host can only be selected by name');
  };
  for (const [field, service] of serviceReferences(scenario)) checkObject(field, 'Service', service);
  checkClientPorts(scenario, objects);
  for (const step of steps) {
    if (step.type === 'zone-outage') checkZone(step, objects);
    if ('object' in step && step.object) {
      const { kind, namespace, name } = step.object;
      const known = checkKind(`${step.id}.object`, kind);
      const isSentTo = steps.some((one) => one.type === 'send' && one.object.name === name);
      if (!(isSentTo && world.createsOnMessage?.(known)))
        checkObject(`${step.id}.object`, known, `${namespace}/${name}`);
    }
    if (!('target' in step)) continue;
    checkTarget(`${step.id}.target`, step);
    if ('peers' in step && step.peers) checkTarget(`${step.id}.peers`, { ...step, target: step.peers });
  }
}

/** The path of each field that names a Service, with that Service. */
function* serviceReferences({
  invariants,
  images,
  clients = [],
  steps,
}: Scenario): Iterable<[string, string]> {
  for (const spec of [...invariants, ...flattenSteps(steps)]) {
    if ('service' in spec && spec.service) yield [`${spec.id}.service`, spec.service];
  }
  for (const [index, { service }] of clients.entries()) yield [`spec.clients[${index}].service`, service];
  for (const [index, { dependsOn = [], probes = [] }] of images.entries()) {
    for (const service of dependsOn) yield [`spec.images[${index}].dependsOn`, service];
    for (const [probe, one] of probes.entries()) {
      for (const service of one.dependsOn ?? [])
        yield [`spec.images[${index}].probes[${probe}].dependsOn`, service];
    }
  }
}

function checkClientPorts({ clients = [] }: Scenario, objects: ObjectIndex): void {
  for (const [index, { service, port }] of clients.entries()) {
    const found = objects.get('Service', service)?.object;
    if (found && port !== undefined && !servicePortOf(found, port))
      throw invalidField(`spec.clients[${index}].port`, `Service ${service} has no port ${port}`);
  }
}

function checkZone(
  { id, zone }: { readonly id: string; readonly zone?: string },
  objects: ObjectIndex,
): void {
  const zones = [...nodesByZone(objects).keys()];
  if (zones.length === 0) throw invalidField(id, 'no node has a zone: set spec.cluster.zones');
  if (zone !== undefined && !zones.includes(zone))
    throw invalidField(`${id}.zone`, `the cluster has only the zones ${zones.join(', ')}`);
}

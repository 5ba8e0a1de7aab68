// The RuntimeClass kind. Its admission adds the class's overhead, node selector and tolerations to a new pod.

import { sameJson } from '../../schemas/json.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { type RuntimeClass as RuntimeClassObject, runtimeClassKind } from '../../schemas/runtime-class.ts';
import {
  type ActorDefinition,
  type AdmissionPlugin,
  type AdmissionRequest,
  findObject,
  forbidden,
  passiveActor,
} from '../resources/index.ts';

// COMPAT(0.2.0): `runtimeClassName` named a handler of the private containerd, and pods set their own overhead.
const HANDLERS_WITHOUT_CLASS = ['crun', 'runc'];

const applyClass: AdmissionPlugin<Pod> = {
  name: 'RuntimeClass',
  kinds: ['pods'],
  operations: ['CREATE'],
  mutate(request, host) {
    const { runtimeClassName: name, overhead } = request.object.spec!;
    if (name) {
      const id = { plural: runtimeClassKind.plural, namespace: '', name };
      return findObject(host, id).then((found) =>
        found ? merge(request, found) : checkMissing(request, name),
      );
    }
    if (overhead) request.warn('spec.overhead: Kubernetes would reject an overhead without a RuntimeClass');
    return undefined;
  },
};

function checkMissing({ id, warn }: AdmissionRequest<Pod>, name: string): void {
  if (!HANDLERS_WITHOUT_CLASS.includes(name))
    throw forbidden(id, `pod rejected: RuntimeClass "${name}" not found`);
  warn(`spec.runtimeClassName: Kubernetes would reject this value: RuntimeClass "${name}" not found`);
}

function merge({ id, object }: AdmissionRequest<Pod>, { overhead, scheduling }: RuntimeClassObject): void {
  const spec = object.spec!;
  const fixed = overhead?.podFixed;
  if (Object.keys(spec.overhead ?? {}).length > 0 && !sameJson(spec.overhead, fixed)) {
    const reason = fixed
      ? "Pod's Overhead doesn't match RuntimeClass's defined Overhead"
      : 'Pod Overhead set without corresponding RuntimeClass defined Overhead';
    throw forbidden(id, `pod rejected: ${reason}`);
  }
  if (fixed) spec.overhead = { ...fixed };
  for (const [key, value] of Object.entries(scheduling?.nodeSelector ?? {})) {
    const own = spec.nodeSelector && Object.hasOwn(spec.nodeSelector, key) ? spec.nodeSelector[key] : value;
    if (own !== value) {
      const theirs = `runtimeClass.scheduling.nodeSelector[${key}] = ${value}`;
      throw forbidden(id, `conflict: ${theirs}; pod.spec.nodeSelector[${key}] = ${own}`);
    }
    spec.nodeSelector = { ...spec.nodeSelector, [key]: value };
  }
  for (const toleration of scheduling?.tolerations ?? []) {
    if (!spec.tolerations?.some((own) => sameJson(own, toleration)))
      spec.tolerations = [...(spec.tolerations ?? []), { ...toleration }];
  }
}

export const RuntimeClass: ActorDefinition = { ...passiveActor(runtimeClassKind), admission: [applyClass] };

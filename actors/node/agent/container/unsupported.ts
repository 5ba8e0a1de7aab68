// Finds the fields of a pod that schemas/unsupported-fields.ts lists as blocking. Such a pod reports the field in its
// status and never runs without the requested feature.
import { type Container, container as containerShape } from '../../../../schemas/pod/container.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { podSpec } from '../../../../schemas/pod/pod-spec.ts';
import { type AnyShape, ListShape, StructShape } from '../../../../schemas/shape.ts';
import { UNSUPPORTED_FIELDS } from '../../../../schemas/unsupported-fields.ts';
import { fieldPathOf } from '../pod/containers.ts';
import { unsupportedVolumeField } from '../volumes/sources.ts';

/** The first unsupported field that applies to this container, or undefined. */
export function unsupportedField(pod: Pod, container: Container): string | undefined {
  const { volumes = [], containers, initContainers, ephemeralContainers, ...shared } = pod.spec!;
  for (const volume of volumes) {
    const source = unsupportedVolumeField(volume);
    if (source !== undefined) return `spec.volumes{${volume.name}}.${source}`;
  }
  const ofPod = blockingField(podSpec, shared);
  if (ofPod) return `spec.${ofPod}`;
  const own = blockingField(containerShape, container);
  return own && `${fieldPathOf(pod, container.name)}.${own}`;
}

/** The path has no indexes of lists. */
function blockingField(shape: AnyShape | undefined, value: object): string | undefined {
  if (shape instanceof ListShape && Array.isArray(value))
    return value.map((item) => item && blockingField(shape.items, item)).find(Boolean);
  if (!(shape instanceof StructShape)) return undefined;
  for (const [field, inner] of Object.entries(value)) {
    if (inner === undefined || inner === null) continue;
    const listed = UNSUPPORTED_FIELDS[shape.name]?.[field];
    if (listed?.isBlocking && listed.isUsed(inner)) return field;
    const below =
      typeof inner === 'object' && blockingField(shape.optional[field] ?? shape.required[field], inner);
    if (below) return `${field}.${below}`;
  }
  return undefined;
}

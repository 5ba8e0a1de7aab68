// The hash that identifies a template on the pods created from it and in its ControllerRevision. Pure.
import type { KubeObject } from '../../../schemas/object.ts';
import type { PodTemplate, Replicated } from '../../../schemas/workload/pod-template.ts';
import { REVISION_LABEL } from '../../../schemas/workload/well-known-keys.ts';
import { podTemplateHash } from '../deployment/template.ts';

type Set = Pick<KubeObject<Pick<Replicated, 'template'>>, 'kind' | 'spec'>;

/**
 * Defaults to the current template. The kind is hashed too, since sets of different kinds can have the same name and
 * template.
 */
export function templateHash({ kind, spec }: Set, template?: PodTemplate): string {
  return podTemplateHash(template ?? spec!.template, kind);
}

export function hashLabel(set: Set, template?: PodTemplate): Record<string, string> {
  return { [REVISION_LABEL]: templateHash(set, template) };
}

// By what a template is known on the pods that are made from it, and in the history of its set. Pure.
import type { KubeObject } from '../../../schemas/object.ts';
import { REVISION_LABEL } from '../../../schemas/workload/notes.ts';
import type { PodTemplate, Replicated } from '../../../schemas/workload/pod-template.ts';
import { hashFor } from '../deployment/template.ts';

type Set = Pick<KubeObject, 'kind' | 'spec'>;

/** By default of the newest one. Sets of other kinds may have the same name and template. */
export function templateHash({ kind, spec }: Set, template?: PodTemplate): string {
  return hashFor(template ?? (spec as unknown as Replicated).template, kind);
}

export function hashLabel(set: Set, template?: PodTemplate): Record<string, string> {
  return { [REVISION_LABEL]: templateHash(set, template) };
}

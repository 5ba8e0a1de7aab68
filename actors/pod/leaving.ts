// Kubernetes Events for pods that are evicted or preempted.

import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { nodeOf } from './known.ts';

export function noted({ metadata: { namespace, name } }: KubeObject, words: string) {
  const message = `${words} Pod ${namespace}/${name}`;
  return { type: 'note', params: { type: 'Normal', reason: 'TaintManagerEviction', message } } as const;
}

export function preempted(object: Pod, by = '') {
  const message = `Preempted by pod ${by} on node ${nodeOf(object)}`;
  return { type: 'note', params: { type: 'Normal', reason: 'Preempted', message } } as const;
}

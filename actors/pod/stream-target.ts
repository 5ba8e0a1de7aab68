// Resolves a stream request (logs, exec, attach, port-forward) to its node, pod and container. Pure. Invalid requests
// are rejected with Kubernetes' messages.

import { checkedOptions, STREAM_OPTIONS } from '../../messaging/verb-options.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { type Pod, podSpecOf } from '../../schemas/pod/kind.ts';

interface PodSpec {
  readonly nodeName?: string;
  readonly containers?: readonly { readonly name: string }[];
  readonly ephemeralContainers?: readonly { readonly name: string }[];
  readonly initContainers?: readonly { readonly name: string }[];
}

const DEFAULT_CONTAINER = 'kubectl.kubernetes.io/default-container';

/** Errors: `BAD_REQUEST`. */
export function resolveStreamTarget(
  verb: string,
  pod: Pod,
  requested: unknown,
): { node: string; body: object } {
  const spec = podSpecOf(pod);
  const { name, namespace, uid } = pod.metadata;
  if (
    requested !== undefined &&
    (typeof requested !== 'object' || requested === null || Array.isArray(requested))
  ) {
    throw badRequest('the body of the request must be an object');
  }
  // The subject identifies the pod, so the body cannot override it.
  const options = { ...requested, uid: undefined, namespace: undefined, name: undefined };
  const given = checkedOptions(verb, options, STREAM_OPTIONS[verb]);
  const target = { ...given, uid, namespace, name };
  const body =
    verb === 'portforward' ? target : { ...target, container: selectContainer(pod, spec, given.container) };
  if (!spec.nodeName) throw badRequest(`pod ${name} does not have a host assigned`);
  return { node: spec.nodeName, body };
}

/** Selects the named container, else the annotated default, else the only one. */
function selectContainer(pod: Pod, spec: PodSpec, requested: unknown): string {
  const regular = (spec.containers ?? []).map(({ name }) => name);
  const all = [
    ...regular,
    ...[...(spec.initContainers ?? []), ...(spec.ephemeralContainers ?? [])].map(({ name }) => name),
  ];
  const { name, annotations } = pod.metadata;
  const named = requested === undefined || requested === '' ? undefined : String(requested);
  if (named !== undefined && !all.includes(named))
    throw badRequest(`container ${named} is not valid for pod ${name}`);
  const marked = annotations?.[DEFAULT_CONTAINER];
  const chosen = named ?? (marked && all.includes(marked) ? marked : undefined);
  if (chosen !== undefined) return chosen;
  if (regular.length === 1) return regular[0]!;
  throw badRequest(
    `a container name must be specified for pod ${name}, choose one of: [${regular.join(' ')}]`,
  );
}

function badRequest(message: string): TroupeError {
  return new TroupeError('BAD_REQUEST', message);
}

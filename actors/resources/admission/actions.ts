// Admission of subresources that are actions rather than writes of a stored object: exec, eviction, scale and so on.
// It runs on the host that receives the request, with the plugins that list CONNECT.

import type { ApiAddress } from '../../../messaging/subjects.ts';
import { isDryRun } from '../../../messaging/verb-options.ts';
import { isPlainObject } from '../../../schemas/json.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { AdmissionRequest, Operation } from '../definition/admission.ts';
import { type PendingRequest, type PipelineHost, runPhase } from './chain.ts';

type Action = readonly [Operation, subresource: string, apiVersion: string, kind: string];

/** Keyed by the verb of the NATS API. */
const ACTIONS: Readonly<Record<string, Action>> = {
  attach: ['CONNECT', 'attach', 'v1', 'PodAttachOptions'],
  evict: ['CREATE', 'eviction', 'policy/v1', 'Eviction'],
  exec: ['CONNECT', 'exec', 'v1', 'PodExecOptions'],
  portforward: ['CONNECT', 'portforward', 'v1', 'PodPortForwardOptions'],
  scale: ['UPDATE', 'scale', 'autoscaling/v1', 'Scale'],
  token: ['CREATE', 'token', 'authentication.k8s.io/v1', 'TokenRequest'],
};

interface ActionRequest extends Pick<AdmissionRequest, 'body' | 'options' | 'user' | 'warn'> {
  /** Reads the current value of a subresource that is updated. */
  readonly read?: () => Promise<unknown>;
}

/** Resolves to the body to act on. */
export async function admitAction(
  { verb, node, ...id }: ApiAddress,
  { read, ...given }: ActionRequest,
  host: PipelineHost,
): Promise<unknown> {
  const body = given.body ?? {};
  const isRead = verb === 'scale' && Object.keys(body).length === 0;
  const chain = host.registry
    .pluginsFor(id.plural, 'CONNECT')
    .filter((plugin) => plugin.isActive?.(host) ?? true);
  if (!ACTIONS[verb] || isRead || chain.length === 0) return given.body;
  const [operation, subresource, apiVersion, type] = ACTIONS[verb];
  const { kind } = host.registry.get(id.plural)!;
  const fields: { readonly metadata?: object; readonly deleteOptions?: { readonly dryRun?: unknown } } =
    isPlainObject(body) ? body : {};
  const metadata = { name: id.name, namespace: id.namespace, ...fields.metadata };
  const object = {
    ...fields,
    apiVersion,
    kind: type,
    ...(operation !== 'CONNECT' && { metadata }),
  } as KubeObject;
  const request: PendingRequest = {
    ...given,
    id,
    kind,
    storedKind: kind,
    operation,
    subresource,
    object,
    oldObject: operation === 'UPDATE' ? ((await read?.()) as KubeObject) : undefined,
    revision: undefined,
    from: node === undefined ? 'api' : `node/${node}`,
    requestId: host.world.random.uuid(),
    dryRun: isDryRun(given.options) || (verb === 'evict' && isDryRun(fields.deleteOptions)),
    afterCommit: () => {},
  };
  await runPhase('mutate', chain, request, host);
  await runPhase('validate', chain, request, host);
  return request.object === object ? given.body : request.object;
}

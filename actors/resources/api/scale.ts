// The `scale` verb of kinds with replicas. It reads and writes the desired replicas as an autoscaling/v1 Scale, so a
// client does not need to know the rest of the object.

import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { joinOptions } from '../../../messaging/verb-options.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { REPLICAS, type ScalePaths } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import type { LabelSelector } from '../../../schemas/references.ts';
import { formatSelector, labelSelectorIn, selectorOf } from '../../../schemas/selector.ts';
import { decodeRecord } from '../../runtime/index.ts';
import type { KindVerb } from '../definition/definition.ts';
import { presentRecord } from '../definition/stored-objects.ts';
import { checkHosted } from '../registry/hosted-kinds.ts';
import { finalizeRefusal } from './refusals.ts';
import { checkNotStalled } from './requests.ts';

interface ScaleBody {
  readonly kind?: string;
  readonly metadata?: { readonly name?: string; readonly uid?: string; readonly resourceVersion?: string };
  readonly spec?: { readonly replicas?: unknown };
}

/**
 * A request without a body reads the scale. Errors: `NOT_FOUND`, `INVALID`, `CONFLICT` when the object has changed
 * since it was read.
 */
export const scale: KindVerb = async (id, body, host, request) => {
  const { bucket, router, registry, world, subjects } = host;
  const definition = registry.get(id.plural);
  const paths = definition?.kind.scale ?? REPLICAS;
  if (body === undefined || body === null || Object.keys(body).length === 0) {
    const entry = await bucket.get(keyOf(id), { confirmed: true });
    if (entry?.operation !== 'put') throw notFound(id);
    return scaleOf(presentRecord(decodeRecord(entry.value, entry.key), entry.revision), paths);
  }
  checkNotStalled(host);
  const { metadata = {}, spec } = validateScale(id, body as ScaleBody);
  const { uid, resourceVersion } = metadata;
  const change = replicasPatch(paths, spec!.replicas);
  const patch = { ...(uid && { metadata: { uid } }), ...change };
  const options = joinOptions(resourceVersion ? { resourceVersion } : {}, request.options ?? {});
  const sender = { ...request, from: 'api', options };
  if (definition?.isHosted)
    await checkHosted(world.bus, subjects, definition.kind).catch((error: unknown) =>
      finalizeRefusal(router, id, 'object.patch', request, error),
    );
  const { value } = await router.ask(id, { type: 'object.patch', body: patch }, sender);
  return scaleOf(value as KubeObject, paths);
};

function validateScale({ name }: ActorId, body: ScaleBody): ScaleBody {
  if (typeof body !== 'object' || Array.isArray(body) || (body.kind !== undefined && body.kind !== 'Scale')) {
    throw new TroupeError('BAD_REQUEST', 'the body of the request must be a Scale of autoscaling/v1');
  }
  const { replicas } = body.spec ?? {};
  if (Number.isInteger(replicas) && (replicas as number) >= 0) return body;
  const value = `Invalid value: ${JSON.stringify(replicas)}: must be greater than or equal to 0`;
  const detail = replicas === undefined ? 'Required value' : value;
  throw new TroupeError('INVALID', `Scale.autoscaling "${name}" is invalid: spec.replicas: ${detail}`);
}

const pathSegments = (path: string) => path.split('.').slice(1);

/** The merge patch that sets an object's replicas. */
export function replicasPatch({ specReplicasPath }: ScalePaths, replicas: unknown): object {
  return pathSegments(specReplicasPath).reduceRight((inner, step) => ({ [step]: inner }), replicas) as object;
}

type Scale = KubeObject<{ replicas: number }, { replicas: number; selector?: string }>;

export function scaleOf(object: KubeObject, paths: ScalePaths): Scale {
  const { name, namespace, uid, resourceVersion, creationTimestamp } = object.metadata;
  const at = (path?: string) =>
    path &&
    pathSegments(path).reduce<unknown>(
      (value, step) => (value as Record<string, unknown> | undefined)?.[step],
      object,
    );
  const [replicas = 0, current = 0, selector] = [
    paths.specReplicasPath,
    paths.statusReplicasPath,
    paths.labelSelectorPath,
  ].map(at) as [number?, number?, (LabelSelector | string)?];
  return {
    apiVersion: 'autoscaling/v1',
    kind: 'Scale',
    metadata: { name, namespace, uid, resourceVersion, creationTimestamp },
    spec: { replicas },
    status: {
      replicas: current,
      selector:
        typeof selector === 'object'
          ? formatSelector(
              orThrow(selectorOf(object.apiVersion === 'v1' ? labelSelectorIn(object) : selector)),
            )
          : selector,
    },
  };
}

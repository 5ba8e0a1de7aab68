// The subresources that change a pod's spec: `binding`, `ephemeralcontainers` and `resize`.
import type { Client } from '../../messaging/client/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { ValueAnswer } from '../answers.ts';
import type { Asked } from '../request.ts';
import { patchObject } from './patch.ts';
import { getObject } from './read.ts';
import type { Target } from './target.ts';
import { writeOptions, written } from './write.ts';

export const POD_PARTS: readonly string[] = ['binding', 'ephemeralcontainers', 'resize'];

const BOUND: ValueAnswer = {
  status: 201,
  value: { kind: 'Status', apiVersion: 'v1', metadata: {}, status: 'Success', code: 201 },
};

/** `POST …/bindings`, the form of `pods/NAME/binding` that names the pod in the body. */
export async function answerBinding(asked: Asked, namespace: string): Promise<ValueAnswer> {
  const body = (await asked.body()) as Partial<KubeObject> | undefined;
  const name = body?.metadata?.name;
  if (typeof name !== 'string' || name === '')
    throw new TroupeError('BAD_REQUEST', 'metadata.name: Required value: the name of the pod to bind');
  const options = { ...writeOptions(asked), subresource: 'binding' };
  await asked.client.door.ask('patch', { plural: 'pods', namespace, name }, { body, options });
  return BOUND;
}

export async function answerPodPart(client: Client, asked: Asked, target: Target): Promise<ValueAnswer> {
  const { id, part } = target;
  const write = (body: unknown) =>
    client.door.ask('patch', id, { body, options: { ...writeOptions(asked), subresource: part } });
  switch (`${asked.method} ${part}`) {
    case 'POST binding':
      await write(await asked.body());
      return BOUND;
    case 'GET resize':
    case 'GET ephemeralcontainers':
      return getObject(client, asked, target);
    case 'PATCH resize':
    case 'PATCH ephemeralcontainers':
      return patchObject(client, asked, target);
    case 'PUT resize':
      return written(asked, target, await write(await asked.body()));
    case 'PUT ephemeralcontainers': {
      const { metadata, spec } = ((await asked.body()) ?? {}) as Partial<Pod>;
      const ephemeralContainers = spec?.ephemeralContainers ?? null;
      return written(asked, target, await write({ metadata, spec: { ephemeralContainers } }));
    }
    default:
      throw new TroupeError('UNSUPPORTED', `${asked.method} is not supported on pods/${part}`);
  }
}

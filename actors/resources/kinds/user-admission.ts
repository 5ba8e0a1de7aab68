// The `admission`, `subresources` and `scale` options of a user's kind. The hooks run in the actor's turn, and so in
// the service that hosts the kind.

import type { Clock, Timer } from '../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { isPlainObject } from '../../../schemas/json.ts';
import type { ScalePaths } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { forbidden } from '../admission/objects.ts';
import type { Admission, AdmissionRequest } from '../definition/admission.ts';
import type { WriteSubresource } from '../definition/definition.ts';

/** A hook blocks its actor's mailbox, and must finish before the client's request times out. */
const HOOK_TIMEOUT_MS = 5_000;
export const OPERATIONS = ['CREATE', 'UPDATE', 'DELETE'] as const;

type Operation = (typeof OPERATIONS)[number];
type Refuse = (text: string) => Error;

/** A new object has no status yet. */
type Written<Own> = { [Field in keyof Own as Exclude<Field, 'status'>]: Own[Field] } & {
  status?: Record<string, unknown>;
};

export interface UserAdmissionRequest<Own>
  extends Pick<
    AdmissionRequest<Written<Own>>,
    'object' | 'oldObject' | 'subresource' | 'user' | 'dryRun' | 'warn'
  > {
  readonly operation: Operation;
}

/** A hook denies the request by throwing. It may be asynchronous, and runs again when a commit is retried. */
export interface UserAdmission<Own> {
  /** The hooks run for these operations. UPDATE includes writes of subresources. Default: CREATE and UPDATE. */
  readonly operations?: readonly Operation[];
  /**
   * Changes `request.object`, or returns a new object, before the schema is checked. It is not called for DELETE.
   * Default: none.
   */
  mutate?(request: UserAdmissionRequest<Own>): unknown;
  /** Gets the final object after the schema has accepted it, and throws to deny the write. Default: none. */
  validate?(request: UserAdmissionRequest<Own>): void | Promise<void>;
}

export interface UserScale {
  /** JSON paths, such as `.spec.replicas`. */
  readonly specPath: string;
  readonly statusPath: string;
  /** The path of a label selector as a string, which the autoscaler needs for CPU and memory. */
  readonly selectorPath?: string;
}

export function userAdmission(given: UserAdmission<KubeObject> | undefined): Admission | undefined {
  if (given === undefined) return undefined;
  const { mutate, validate, operations } = given;
  return {
    operations,
    mutate(request, { world }) {
      if (!mutate || request.operation === 'DELETE') return undefined;
      return runHook(request, world.clock, async (copy) => {
        const result = await given.mutate!(copy);
        // An arrow function that assigns a field returns that field.
        return isPlainObject(result) && 'metadata' in result ? result : copy.object;
      });
    },
    validate: (request, { world }) =>
      validate && runHook(request, world.clock, (copy) => given.validate!(copy)),
  };
}

/** Gives the hook copies of the objects, and turns its exception into a denial. */
async function runHook<T>(
  { id, operation, subresource, object, oldObject, user, dryRun, warn }: AdmissionRequest,
  clock: Clock,
  hook: (request: UserAdmissionRequest<KubeObject>) => T | Promise<T>,
): Promise<T> {
  const copies = structuredClone({ object, oldObject });
  let timer: Timer | undefined;
  const timeout = new Promise<never>((_resolve, reject) => {
    timer = clock.after(HOOK_TIMEOUT_MS, () =>
      reject(new Error(`admission took more than ${HOOK_TIMEOUT_MS} ms`)),
    );
  });
  try {
    const request = { ...copies, operation: operation as Operation, subresource, user, dryRun, warn };
    return await Promise.race([hook(request), timeout]);
  } catch (error) {
    throw denial(error, (reason) => forbidden(id, reason));
  } finally {
    timer?.cancel();
  }
}

/** Other codes, such as a TIMEOUT of the hook's own request, would misreport the outcome of this write. */
function denial(error: unknown, wrap: (reason: string) => TroupeError): TroupeError {
  if (hasCode(error, 'INVALID', 'FORBIDDEN', 'BAD_REQUEST', 'CONFLICT')) return error as TroupeError;
  return wrap(error instanceof Error ? error.message : String(error));
}

export function userSubresources(
  given: Readonly<Record<string, WriteSubresource>> | undefined,
  refuse: Refuse,
): Record<string, WriteSubresource> | undefined {
  if (given === undefined) return undefined;
  const entries = Object.entries<WriteSubresource>(given).map(([name, subresource]) => {
    if (!/^[a-z][a-z0-9]*$/.test(name) || ['status', 'scale'].includes(name))
      throw refuse(`subresources.${name}: the name must be lower case, and neither status nor scale`);
    const update: WriteSubresource['update'] = (before, body) => {
      try {
        return subresource.update(before, body) ?? before;
      } catch (error) {
        throw denial(error, (reason) => new TroupeError('INVALID', `${name}: ${reason}`));
      }
    };
    return [name, { update }] as const;
  });
  return Object.fromEntries(entries);
}

/** The paths are validated with the kind's CustomResourceDefinition. */
export function scalePathsOf(scale: UserScale | undefined, refuse: Refuse): ScalePaths | undefined {
  if (scale === undefined) return undefined;
  const { specPath, statusPath, selectorPath } = scale;
  if (!specPath || !statusPath) throw refuse('scale needs specPath and statusPath');
  return { specReplicasPath: specPath, statusReplicasPath: statusPath, labelSelectorPath: selectorPath };
}

// Resolves the spec of a BulkOperation against the kinds and the permissions that exist now.
import type { ActorId } from '../../../messaging/identity.ts';
import type { UserInfo } from '../../../schemas/access/user.ts';
import type { BulkOperation, BulkOperationSpec } from '../../../schemas/bulk-operation.ts';
import { storagePlural } from '../../../schemas/custom/custom-kind.ts';
import { deadLetterKind } from '../../../schemas/dead-letter.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { authorize, checkCredentialOf } from '../../access/authorizer.ts';
import { permissionsFor } from '../../access/nats-verbs.ts';
import { type AdmissionHost, parseListCriteria, unknownKind } from '../../resources/index.ts';

export type BulkHost = Pick<AdmissionHost, 'world' | 'view' | 'bucket' | 'registry'>;

export interface Plan {
  readonly object: BulkOperation;
  readonly spec: BulkOperationSpec;
  readonly kind: Kind;
  /** Empty: all namespaces, or a kind without them. */
  readonly namespace: string;
  readonly criteria: ReturnType<typeof parseListCriteria>;
  readonly user: UserInfo;
}

/** Errors: `UNSUPPORTED` for the kind, `BAD_REQUEST` for a selector. */
export function planOf({ registry }: BulkHost, object: BulkOperation): Plan {
  const spec = object.spec!;
  const plural = storagePlural(spec.kind);
  const kind = registry.all.find((one) => one.kind.plural === plural)?.kind;
  if (!kind) throw unknownKind(spec.kind);
  if (!kind.isSelectableByState)
    throw new TroupeError('UNSUPPORTED', `${spec.kind} is not a kind from defineKind`);
  const namespace = kind.namespaced && !spec.allNamespaces ? object.metadata.namespace! : '';
  const criteria = parseListCriteria(kind, namespace, spec);
  return {
    object,
    spec,
    kind,
    namespace,
    criteria,
    user: { username: spec.username!, groups: spec.groups! },
  };
}

/** The creator must be allowed to list the actors, and to use the verb on any. Errors: `FORBIDDEN`, `UNAUTHORIZED`. */
export async function authorizeOperation(
  host: BulkHost,
  { spec, kind, namespace, user }: Plan,
): Promise<void> {
  checkCredentialOf(host, user, host.world.clock.now());
  for (const verb of [spec.verb, 'list'])
    for (const wanted of permissionsFor(kind, { verb, namespace, name: '' }))
      await authorize(host, user, wanted);
}

/** Errors: `FORBIDDEN`. */
export async function authorizeRedelivery(host: BulkHost, { user }: Plan, letter: ActorId): Promise<void> {
  for (const wanted of permissionsFor(deadLetterKind, { ...letter, verb: 'redeliver' }))
    await authorize(host, user, wanted);
}

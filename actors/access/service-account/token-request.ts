// The `token` verb of a ServiceAccount: Kubernetes' TokenRequest. Tokens are not stored.
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { isDryRun } from '../../../messaging/verb-options.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { decodeOrThrow } from '../../../schemas/or-throw.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import {
  type TokenRequest,
  type TokenRequestSpec,
  tokenRequestSpec,
} from '../../../schemas/service-account.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { KindVerb } from '../../resources/index.ts';
import { AUTOMOUNT_SECONDS, serviceAccountNameOf } from './automount.ts';
import type { TokenHost } from './signing-key.ts';
import { currentObject, ISSUER, nameAndUid, signToken, type TokenBinding } from './tokens.ts';

const DEFAULT_SECONDS = 3_600;
const MIN_SECONDS = 600;
const MAX_SECONDS = 2 ** 32;
/**
 * The actual lifetime of an automounted token. As in Kubernetes, it is extended for clients that read the file only
 * once.
 */
const EXTENDED_SECONDS = 365 * 86_400;

export function tokenSpecOf(body: unknown): TokenRequestSpec {
  const spec = (body as Partial<TokenRequest> | undefined)?.spec ?? {};
  return decodeOrThrow(tokenRequestSpec, spec, 'the spec of a TokenRequest');
}

export const requestToken: KindVerb = async (id, body, host, { options }): Promise<TokenRequest> => {
  const { audiences: given = [], expirationSeconds = DEFAULT_SECONDS, boundObjectRef } = tokenSpecOf(body);
  if (expirationSeconds < MIN_SECONDS || expirationSeconds > MAX_SECONDS) {
    const limit = expirationSeconds < MIN_SECONDS ? 'less than 10 minutes' : 'larger than 2^32 seconds';
    const why = `spec.expirationSeconds: Invalid value: ${expirationSeconds}: may not specify a duration ${limit}`;
    throw new TroupeError('INVALID', `TokenRequest "${id.name}" is invalid: ${why}`);
  }
  const account = await currentObject(host, id);
  if (!account) throw notFound(id);
  const { namespace, name } = id;
  const bound = boundObjectRef && (await boundObject(host, id, boundObjectRef));
  const binding = { namespace, serviceaccount: nameAndUid(account), ...bound };
  const audiences = given.length > 0 ? given : [ISSUER];
  const isExtended = bound?.pod && given.length === 0 && expirationSeconds === AUTOMOUNT_SECONDS;
  const seconds = isExtended ? EXTENDED_SECONDS : expirationSeconds;
  const nowMs = host.world.clock.now();
  return {
    apiVersion: 'authentication.k8s.io/v1',
    kind: 'TokenRequest',
    metadata: { name, namespace, creationTimestamp: timestamp(nowMs) },
    spec: { audiences, expirationSeconds, boundObjectRef },
    status: {
      token: isDryRun(options) ? '' : await signToken(host, binding, audiences, seconds),
      expirationTimestamp: timestamp(nowMs + expirationSeconds * 1_000),
    },
  };
};

async function boundObject(
  host: TokenHost,
  account: ActorId,
  { kind = '', name, uid }: NonNullable<TokenRequestSpec['boundObjectRef']>,
): Promise<Pick<TokenBinding, 'pod' | 'secret' | 'node'>> {
  if (!['Pod', 'Secret', 'Node'].includes(kind) || !name) {
    throw new TroupeError('BAD_REQUEST', 'spec.boundObjectRef must name a Pod, a Secret or a Node');
  }
  const id = { plural: `${kind.toLowerCase()}s`, namespace: kind === 'Node' ? '' : account.namespace, name };
  const object = await currentObject(host, id, uid);
  if (!object) throw notFound(id);
  if (uid && uid !== object.metadata.uid) {
    const text = `the UID in the bound object reference (${uid}) does not match the UID of ${kind} "${name}"`;
    throw new TroupeError('CONFLICT', text);
  }
  if (kind !== 'Pod') return { [kind.toLowerCase()]: nameAndUid(object) };
  const { spec } = object as Pod;
  if (serviceAccountNameOf(spec) !== account.name) {
    const runsAs = serviceAccountNameOf(spec);
    const text = `cannot bind a token for serviceaccount "${account.name}" to a pod that runs as "${runsAs}"`;
    throw new TroupeError('BAD_REQUEST', text);
  }
  const node = host.view.get(keyOf({ plural: 'nodes', namespace: '', name: spec?.nodeName ?? '' }));
  return { pod: nameAndUid(object), node: node && nameAndUid(node.record.object) };
}

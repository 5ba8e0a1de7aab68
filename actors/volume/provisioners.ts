// Sends storage requests to a provisioner: either a node that runs it, or a NATS micro service if the provisioner's
// name is in the domain `nats.troupe.dev`. Services and nodes use the same requests and replies.
import type * as t from 'io-ts';
import { decodeReply, encode, HEADER } from '../../messaging/envelope.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { EffectScope } from '../machines/index.ts';

const SERVICE_PREFIX = 'nats.troupe.dev/';

/** Request timeout. A provisioner that needs longer replies that the operation is in progress. */
const REQUEST_TIMEOUT_MS = 30_000;

/** Errors after which the attempt is known to have left nothing behind. */
export const FINAL_ERRORS = ['REFUSED', 'INVALID', 'BAD_REQUEST', 'UNSUPPORTED'] as const;

export function isServiceProvisioner(provisioner: string): boolean {
  return provisioner.startsWith(SERVICE_PREFIX);
}

export interface ProvisionerRequest<Reply> {
  /** The name of a node, or the provisioner name of a service. */
  readonly target: string;
  readonly verb: 'provision' | 'unprovision' | 'expand' | 'snapshot' | 'unsnapshot' | 'checkrepository';
  readonly body: object;
  readonly replyCodec: t.Type<Reply>;
}

/**
 * Errors: UNAVAILABLE when there is no responder, UNSERVED when the target does not run this provisioner now, INTERNAL
 * for an invalid reply, and any error that the provisioner returns.
 */
export async function callProvisioner<Reply>(
  { target, verb, body, replyCodec }: ProvisionerRequest<Reply>,
  scope: Pick<EffectScope, 'askNode' | 'cluster' | 'world'>,
): Promise<Reply> {
  const value = isServiceProvisioner(target)
    ? await callService(
        subjectsOf(scope.cluster).storage(target.slice(SERVICE_PREFIX.length), verb),
        body,
        scope,
      )
    : await scope.askNode(target, verb, body, { withinMs: REQUEST_TIMEOUT_MS, callerRetries: true });
  if (replyCodec.is(value)) return value;
  throw new TroupeError('INTERNAL', `invalid response from "${target}" to ${verb}`);
}

async function callService(subject: string, body: object, { world }: Pick<EffectScope, 'world'>) {
  const message = await world.bus.request(subject, encode(body), { timeoutMs: REQUEST_TIMEOUT_MS });
  const refusal = message.headers[HEADER.serviceError];
  const value = decodeReply(message);
  // NATS micro services report errors in this header.
  if (refusal !== undefined) throw new TroupeError('REFUSED', refusal);
  return value;
}

// Sends storage requests to a provisioner: either a node that runs it, or a NATS micro service if the provisioner's
// name is in the domain `nats.troupe.dev`. Services and nodes use the same requests and replies.
import type * as t from 'io-ts';
import { answerOf, encode, HEADER } from '../../messaging/envelope.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { EffectScope } from '../kernel/registry/definition.ts';

const SERVICES = 'nats.troupe.dev/';

/** Request timeout. A provisioner that needs longer replies that the operation is in progress. */
const ANSWER_MS = 30_000;

/** Errors after which the attempt is known to have left nothing behind. */
export const REFUSALS = ['REFUSED', 'INVALID', 'BAD_REQUEST', 'UNSUPPORTED'] as const;

export function isService(provisioner: string): boolean {
  return provisioner.startsWith(SERVICES);
}

export interface Order<Answer> {
  /** The name of a node, or the provisioner name of a service. */
  readonly maker: string;
  readonly verb: 'provision' | 'unprovision' | 'expand' | 'snapshot' | 'unsnapshot';
  readonly body: object;
  readonly answer: t.Type<Answer>;
}

/**
 * Errors: UNAVAILABLE when there is no responder, UNSERVED when the target does not run this provisioner now, INTERNAL
 * for an invalid reply, and any error that the provisioner returns.
 */
export async function askMaker<Answer>(
  { maker, verb, body, answer }: Order<Answer>,
  scope: Pick<EffectScope, 'askNode' | 'cluster' | 'world'>,
): Promise<Answer> {
  const value = isService(maker)
    ? await askService(subjectsOf(scope.cluster).storage(maker.slice(SERVICES.length), verb), body, scope)
    : await scope.askNode(maker, verb, body, { withinMs: ANSWER_MS, isPatient: true });
  if (answer.is(value)) return value;
  throw new TroupeError('INTERNAL', `invalid response from "${maker}" to ${verb}`);
}

async function askService(subject: string, body: object, { world }: Pick<EffectScope, 'world'>) {
  const message = await world.bus.request(subject, encode(body), { timeoutMs: ANSWER_MS });
  const refusal = message.headers[HEADER.serviceError];
  const value = answerOf(message);
  // NATS micro services report errors in this header.
  if (refusal !== undefined) throw new TroupeError('REFUSED', refusal);
  return value;
}

// Who makes volumes: a node that serves the provisioner, or a NATS micro service, which is what a provisioner of the
// domain `nats.troupe.dev` names. A service hears the same orders as a node and answers in the same words.
import type * as t from 'io-ts';
import { answerOf, encode, HEADER } from '../../messaging/envelope.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { EffectScope } from '../kernel/registry/definition.ts';

const SERVICES = 'nats.troupe.dev/';

/** How long one may take to answer; one that needs longer says that it is under way. */
const ANSWER_MS = 30_000;

/** After these nothing is left of the attempt. */
export const REFUSALS = ['REFUSED', 'INVALID', 'BAD_REQUEST', 'UNSUPPORTED'] as const;

export function isService(provisioner: string): boolean {
  return provisioner.startsWith(SERVICES);
}

export interface Order<Answer> {
  /** The name of a node, or the provisioner that is a service. */
  readonly maker: string;
  readonly verb: 'provision' | 'unprovision' | 'expand' | 'snapshot' | 'unsnapshot';
  readonly body: object;
  readonly answer: t.Type<Answer>;
}

/**
 * Errors: UNAVAILABLE when nobody has heard it, UNSERVED when it makes no such volumes now, INTERNAL for nonsense, and
 * what the maker says.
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
  // As clients of NATS have their services say it.
  if (refusal !== undefined) throw new TroupeError('REFUSED', refusal);
  return value;
}

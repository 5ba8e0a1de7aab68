// Serves the verbs that only the actors of users' kinds have, apart from those that carry an event.

import { OPERATIONS, type Operation } from '../../../messaging/actor-operations.ts';
import { callerIn } from '../../../messaging/caller.ts';
import { decode, HEADER, isReply } from '../../../messaging/envelope.ts';
import type { ActorId } from '../../../messaging/identity.ts';
import { checkedWait, WAIT } from '../../../messaging/state-wait.ts';
import { isMutation } from '../../../messaging/verb-options.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { asServed } from '../../../schemas/kind.ts';
import { checkExactNumbers } from '../../../schemas/numbers.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { digestOfWrite, messageIdOf, requestIdentityOf } from '../../runtime/index.ts';
import { erase } from '../operations/erase.ts';
import { type OperationRequest, operate } from '../operations/operate.ts';
import { repairWithRefusals } from '../operations/repair-refusals.ts';
import { checkHosted } from '../registry/hosted-kinds.ts';
import type { ResourceHost } from '../registry/registry.ts';
import { checkDepth } from '../verbs/verbs.ts';
import { handleFollowLog, handleReadLog } from './log-verbs.ts';
import type { ApiReply } from './reads.ts';
import { type AddressedRequest, checkNotStalled } from './requests.ts';

export const ACTOR_VERBS: readonly string[] = ['wait', 'readlog', 'followlog', ...OPERATIONS];

export function handleActorVerb(host: ResourceHost, request: AddressedRequest): Promise<ApiReply> {
  const { kind, message, options, user } = request;
  const { verb, plural, namespace, name } = request.address;
  if (!host.registry.get(plural)?.isHosted)
    throw new TroupeError('UNSUPPORTED', `${plural} do not support ${verb}: only kinds from defineKind do`);
  const body = decode(message.data);
  checkDepth(body);
  checkExactNumbers(body, message.data);
  const id = { plural, namespace, name };
  if (verb === 'wait') return wait(host, request, id, body);
  if (verb === 'readlog') return handleReadLog(host, id, body);
  if (verb === 'followlog') return handleFollowLog(host, kind, id, body);
  checkNotStalled(host);
  const identity = isMutation(verb, body, options) ? requestIdentityOf(message.headers) : undefined;
  const operation: OperationRequest = {
    operation: verb as Operation,
    kind,
    id,
    body,
    message: {
      origin: { type: 'request', identity },
      event: { type: `actor.${verb}` },
      id: messageIdOf(message.headers) ?? host.world.random.uuid(),
      from: 'api',
      digest: verb === 'edit' ? digestOfWrite({ type: verb, body }) : undefined,
      user,
      options: { ...options, condition: message.headers[HEADER.condition] },
    },
  };
  if (verb === 'retry' || verb === 'cancel') return repairWithRefusals(host, operation);
  return verb === 'erase' ? erase(host, operation, request.events) : operate(host, operation);
}

async function wait(
  host: ResourceHost,
  { kind, message }: AddressedRequest,
  id: ActorId,
  body: unknown,
): Promise<ApiReply> {
  const { value, headers } = await host.router.ask(
    id,
    { type: WAIT, wait: checkedWait(body) },
    {
      from: `host/${host.name}`,
      options: HEADER.caller in message.headers ? { caller: callerIn(message.headers) } : undefined,
      withinMs: host.limits.attemptTimeoutMs,
      onNoResponders: () => checkHosted(host.world.bus, host.subjects, kind),
    },
  );
  const shown = [HEADER.result, HEADER.revision].filter((name) => headers[name]);
  return {
    value: isReply(value) ? value : asServed(value as KubeObject, kind),
    headers: Object.fromEntries(shown.map((name) => [name, headers[name]!])),
  };
}

// What differs for a kind that pods host: its stream messages name actors in the pods' namespace, and its dead letters
// are published again by a pod, because the cluster's hosts do not reach the pods' subjects.
import { resolveActor } from '../../../messaging/actor-address.ts';
import { asTroupeError, decode, decodeReply, encode, respondError } from '../../../messaging/envelope.ts';
import type { Message } from '../../../messaging/ports.ts';
import { SERVICE_GROUP } from '../../../messaging/service.ts';
import { storagePlural } from '../../../schemas/custom/custom-kind.ts';
import { hasCode, type Status, TroupeError } from '../../../schemas/errors.ts';
import { republish } from '../../machines/index.ts';
import type { DurableKind, Host, VerbHost } from '../../resources/index.ts';

/** An annotation of a dead letter: the ServiceAccount of the pod that stored it. */
export const FROM_POD = 'nats.troupe.dev/service-account';

interface Republication {
  readonly publication: object;
  readonly id: string;
}

export function withSubscriptionsIn(namespace: string, definition: DurableKind): DurableKind {
  const subscribes = definition.subscribes?.map((subscription): typeof subscription => ({
    ...subscription,
    actor(message) {
      const address = subscription.actor(message);
      return address === undefined ? undefined : resolveActor(definition.kind, address, namespace);
    },
  }));
  return { ...definition, subscribes };
}

/** The pod's side. It serves until the host stops. */
export function serveRepublishing(host: Host): void {
  const serve = async (message: Message) => {
    try {
      const { publication, id } = decode(message.data) as Republication;
      message.respond(encode({ refusal: await republish(host, publication, id) }));
    } catch (error) {
      respondError(message, asTroupeError(error));
    }
  };
  const subject = host.subjects.republish(host.hostedKind!);
  const requests = host.world.bus.subscribe(subject, (one) => void serve(one), { queue: SERVICE_GROUP });
  host.stopped.addEventListener('abort', () => requests.unsubscribe());
}

/** Like `republish`, through a pod that hosts the kind. */
export async function republishInPod(
  { world, subjects, limits }: VerbHost,
  kind: string,
  request: Republication,
): Promise<Status | undefined> {
  const options = { timeoutMs: 2 * limits.attemptTimeoutMs };
  const reply = await world.bus
    .request(subjects.republish(storagePlural(kind)), encode(request), options)
    .catch((cause: unknown) => {
      if (!hasCode(cause, 'UNAVAILABLE') || !cause.details.noResponders) throw cause;
      throw new TroupeError('UNAVAILABLE', `no pod hosts ${kind}, so none can publish the message`, {
        cause,
      });
    });
  return (decodeReply(reply) as { refusal?: Status }).refusal;
}

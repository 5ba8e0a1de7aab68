// Creates an actor of a user's kind with its first message. The creation is admitted like any other, and is stored in
// the same commit as the event, so an event that is refused creates nothing. A query is answered from the initial
// state of a creation that is only a dry run, unless the actor must run to find its answer.

import { fromToken, keyOf } from '../../../messaging/identity.ts';
import { definitionKind } from '../../../schemas/custom/definition.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { asDurable, isQuery, type ObjectWrite } from '../../machines/index.ts';
import { type ActorMessage, CREATE, type Decision } from '../../runtime/index.ts';
import type { DurableKind, VerbHost } from '../definition/definition.ts';
import type { PipelineHost } from './chain.ts';
import { checkCreation } from './creation.ts';
import type { AdmittedActor } from './pipeline.ts';
import { admitOnce } from './slow-results.ts';

/** `decide` gets the admitted creation. Errors: those of a create, and those of the event. */
export async function admitFirstMessage(
  actor: AdmittedActor,
  message: ActorMessage,
  host: VerbHost & PipelineHost,
  decide: (creation: ActorMessage, write: ObjectWrite) => Decision,
): Promise<Decision> {
  const { id } = actor;
  const definition = asDurable(actor.definition);
  definition.decodeEvent(message.event);
  const crd = host.view.get(
    keyOf({ plural: definitionKind.plural, namespace: '', name: fromToken(id.plural) }),
  );
  const isTerminating = crd?.record.object.metadata.deletionTimestamp !== undefined;
  await checkCreation(host, { kind: definition.kind, isTerminating }, id);
  const { apiVersion, kind } = definition.kind;
  const body = { apiVersion, kind, metadata: { name: id.name }, spec: definition.initialSpec!(id) };
  const isRead = isQuery(definition, message.event) && !mustExist(definition, body as KubeObject);
  const isRetriedCall = (message.options?.run ?? message.options?.callCount) !== undefined;
  const creation: ActorMessage = {
    origin: message.origin,
    event: { type: CREATE, body },
    id: message.id,
    from: message.from,
    user: message.user,
    options: {
      fieldValidation: 'Strict',
      ...(isRead && { dryRun: true }),
      ...(isRetriedCall && { isRetriedCall }),
    },
    answer: () => {},
  };
  if (!isRead) return admitOnce(actor, creation, undefined, host, (write) => decide(creation, write));
  // A dry run reports an exception as `INTERNAL`, which an outbox would retry for ever.
  let fault: unknown;
  const read = (write: ObjectWrite): Decision => {
    try {
      return decide(creation, write);
    } catch (error) {
      fault = error;
      throw error;
    }
  };
  try {
    return await admitOnce(actor, creation, undefined, host, read);
  } catch (error) {
    throw hasCode(error, 'INTERNAL') ? (fault ?? error) : error;
  }
}

/** A query creates an actor that follows other objects, or starts with an effect or an invocation. */
function mustExist(definition: DurableKind, object: KubeObject): boolean {
  if (definition.observe) return true;
  try {
    const { stepper, layout } = definition;
    return !stepper.start(layout.inputOf(object)).settled;
  } catch {
    // The machine needs a field that admission sets, so this cannot tell.
    return true;
  }
}

// Presents a pod's two connections as one: Troupe's subjects are in the cluster's account, and the subjects and streams
// of applications are those of the pod's ordinary credential.
import { decode, encode } from '../../messaging/envelope.ts';
import { type JetStream, jetStreamOf } from '../../messaging/jetstream.ts';
import type { Bus, Store, World } from '../../messaging/ports.ts';
import { isApplicationSubject } from '../../messaging/user-subjects.ts';
import { GRANT_ANNOTATIONS } from '../../schemas/access/nats-grant.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';

const REQUEST_MS = 5_000;

export type Accounts = Readonly<Record<'actors' | 'application', Pick<World, 'bus' | 'store'>>>;

export function busOf({ actors: { bus }, application }: Accounts): Bus {
  return {
    isLimited: bus.isLimited,
    get maxPayloadBytes() {
      return bus.maxPayloadBytes;
    },
    get status() {
      return bus.status;
    },
    publish: (subject, ...rest) =>
      (isApplicationSubject(subject) ? application.bus : bus).publish(subject, ...rest),
    request: (subject, ...rest) =>
      isApplicationSubject(subject)
        ? application.bus.request(subject, ...rest).catch(namingGrant('publish', subject))
        : bus.request(subject, ...rest),
    stream: (...args) => bus.stream(...args),
    channel: (...args) => bus.channel(...args),
    subscribe: (...args) => bus.subscribe(...args),
    serve: (...args) => bus.serve(...args),
    onStatus: (listener) => bus.onStatus(listener),
    flush: async () => void (await Promise.all([bus.flush(), application.bus.flush()])),
    close: async () => void (await Promise.all([bus.close(), application.bus.close()])),
  };
}

export function storeOf(current: () => Accounts): Store {
  const store = () => current().actors.store;
  const streams = () => jetStreamOf(current().application.store);
  const jetStream: JetStream = {
    ownPrefixes: streams().ownPrefixes,
    hasElections: streams().hasElections,
    streamOf: (subject) => streams().streamOf(subject),
    open: (options) => streams().open(options).catch(namingGrant('streams', options.stream)),
    list: (stream, prefix) => streams().list(stream, prefix).catch(namingGrant('streams', stream)),
    position: (...args) => streams().position(...args),
    fetch: (...args) => streams().fetch(...args),
    ack: (...args) => streams().ack(...args),
    read: (...args) => streams().read(...args),
    hasApplicationAccount: () => streams().hasApplicationAccount(),
    manage: (...args) => streams().manage(...args),
    createStream: (stream, subjects) => checkDeclared(current().application.bus, stream, subjects),
    deleteStream: (...args) => streams().deleteStream(...args),
  };
  return {
    jetStream,
    bucket: (...args) => store().bucket(...args),
    destroy: (...args) => store().destroy(...args),
    durability: (...args) => store().durability(...args),
    close: () => store().close(),
  };
}

/** A pod cannot create a stream, so a program that asks for one runs if it exists. Errors: `FORBIDDEN`. */
async function checkDeclared(bus: Bus, stream: string, subjects: readonly string[]): Promise<void> {
  for (const subject of subjects) {
    const reply = await bus.request('$JS.API.STREAM.NAMES', encode({ subject }), { timeoutMs: REQUEST_MS });
    const { streams, error } = decode(reply.data) as { streams?: string[]; error?: { description: string } };
    if (error) throw new TroupeError('UNAVAILABLE', `stream "${stream}": ${error.description}`);
    if (streams?.includes(stream)) continue;
    const fix = `declare a NatsStream with that name and the subject ${subject}`;
    throw new TroupeError('FORBIDDEN', `a pod may not create the stream "${stream}": ${fix}`);
  }
}

function namingGrant(part: 'publish' | 'streams', value: string): (cause: unknown) => never {
  return (cause) => {
    if (!hasCode(cause, 'FORBIDDEN')) throw cause;
    const fix = `add it to the annotation ${GRANT_ANNOTATIONS[part]} of its ServiceAccount`;
    throw new TroupeError('FORBIDDEN', `this pod may not use ${value}: ${fix}`, { cause });
  };
}

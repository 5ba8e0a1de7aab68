// Sends a limited service's messages for it: to actors, as facts and dead letters, and to the subjects of its grant.
// The host chooses the reply subject, and replaces the headers that name the sender.

import { APPLICATION_API } from '../../../messaging/application-account.ts';
import { checkSubject } from '../../../messaging/checks.ts';
import { decode, encode, HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, idOfKey, shardOf } from '../../../messaging/identity.ts';
import { subjectMatches } from '../../../messaging/memory/subject-tree.ts';
import { isLeaderless } from '../../../messaging/nats/followers.ts';
import type { Headers, Message } from '../../../messaging/ports.ts';
import { parseMailboxSubject } from '../../../messaging/subjects.ts';
import { RESERVED_EVENT } from '../../../messaging/user-event.ts';
import { userHeader } from '../../../messaging/user-header.ts';
import { storagePlural } from '../../../schemas/custom/custom-kind.ts';
import {
  CHECKED_RELEASE,
  type CustomResourceDefinition,
  definitionKind,
  HOSTED,
  KIND_SET,
  SERVICE,
} from '../../../schemas/custom/definition.ts';
import { parseUpgradeProgress, UPGRADE_PROGRESS } from '../../../schemas/custom/upgrade.ts';
import { DEAD_LETTER_RETENTION, type DeadLetter, deadLetterKind } from '../../../schemas/dead-letter.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { authorize } from '../../access/authorizer.ts';
import { permissionsFor } from '../../access/nats-verbs.ts';
import { allowsKind, checkKind, checkNamespace, checkPublish } from '../../access/service-grant.ts';
import { CHILD_QUARANTINED, isFromStream, READ, type StreamFitness } from '../../machines/index.ts';
import {
  apiOptionsOf,
  checkCreation,
  checkDepth,
  checkKindSize,
  type Host,
  unknownKind,
} from '../../resources/index.ts';
import { CREATE, FORGET, parseOptionsHeader } from '../../runtime/index.ts';
import { type Caller, hostedDefinition } from './caller.ts';
import { type Part, type RelayedMessage, STREAM_LOOKUP } from './protocol.ts';
import { ownDeadLetter, ownWithdrawal } from './relayed-dead-letters.ts';

type Outgoing = Pick<Message, 'subject' | 'data' | 'headers'>;

const MAX_TIMEOUT_MS = 60_000;
const STREAM_INFO = /^\$JS\.API\.STREAM\.INFO\.[^\s.*>]+$/;
const CHILD_VERB = /^object\.(create|apply|replace|patch|delete)$/;
/** The kernel's own messages from one actor to another. */
const KERNEL_EVENTS = [CHILD_QUARANTINED, READ, FORGET];
/** The headers that pass to an actor of another kind. */
const PASSED_HEADERS = [HEADER.session, HEADER.fence, HEADER.timeout, HEADER.traceparent];

export async function relayRequest(host: Host, caller: Caller, part: Required<Part>): Promise<Part> {
  const given = part.head as RelayedMessage;
  const timeoutMs = Math.min(Number(given.timeoutMs) || 1, MAX_TIMEOUT_MS);
  if (STREAM_INFO.test(given.subject) && caller.grant.publish.length > 0)
    return streamFitness(host, caller, given.subject, part.data, timeoutMs);
  if (given.subject === STREAM_LOOKUP && caller.grant.publish.length > 0 && !caller.grant.serviceAccount)
    return streamOfSubject(host, caller, part.data);
  const { subject, data, headers } = await authorized(host, caller, part);
  const accepts = subject.startsWith(`${host.subjects.root}.`) ? undefined : isFromStream;
  const reply = await host.world.bus.request(subject, data, { headers, timeoutMs, accepts });
  return { head: reply.headers, data: reply.data };
}

/** A service learns the name of a stream only for a subject that it may publish to. */
async function streamOfSubject({ world }: Host, { grant }: Caller, request: Uint8Array): Promise<Part> {
  const subject = String((decode(request) as { subject?: unknown } | undefined)?.subject);
  const isPattern = subject.endsWith('.>');
  if (!isPattern) checkPublish(grant, subject);
  const stream = await world.store.jetStream?.streamOf(subject);
  return { head: {}, data: encode({ stream: stream && isPattern ? '*' : stream }) };
}

/** An outbox asks whether a stream can take its message. It learns only about a subject that it may publish to. */
async function streamFitness(
  { world }: Host,
  { grant }: Caller,
  subject: string,
  request: Uint8Array,
  timeoutMs: number,
): Promise<Part> {
  const { subjects_filter: wanted } = (decode(request) ?? {}) as { subjects_filter?: unknown };
  if (wanted !== undefined) checkPublish(grant, String(wanted));
  const routed = grant.serviceAccount ? String(subject).replace('$JS.API', APPLICATION_API) : String(subject);
  const { data } = await world.bus.request(routed, new Uint8Array(), { timeoutMs });
  const { error, config, cluster } = decode(data) as StreamFitness;
  if (!config || wanted === undefined || isLeaderless(cluster)) return { head: {}, data: encode({ error }) };
  const isCaptured = config.subjects?.some((pattern) => subjectMatches(pattern, String(wanted)));
  const shown = isCaptured ? { subjects: [wanted], no_ack: config.no_ack, max_bytes: config.max_bytes } : {};
  return { head: {}, data: encode({ config: shown }) };
}

/** Publishes in order. A refused message does not hold back the others, and its error is the reply. */
export async function relayPublishes(host: Host, caller: Caller, parts: Required<Part>[]): Promise<Part[]> {
  const errors: unknown[] = [];
  for (const part of parts) {
    try {
      const { subject, data, headers } = await authorized(host, caller, part);
      host.world.bus.publish(subject, data, Object.keys(headers).length > 0 ? headers : undefined);
    } catch (error) {
      errors.push(error);
    }
  }
  await host.world.bus.flush();
  if (errors.length > 0) throw errors[0];
  return [];
}

/** Errors: `FORBIDDEN`, `BAD_REQUEST`. */
async function authorized(host: Host, caller: Caller, { head, data }: Required<Part>): Promise<Outgoing> {
  const { subject, headers: given = {} } = head as RelayedMessage;
  if (typeof subject !== 'string' || !Object.values(given).every((value) => typeof value === 'string'))
    throw new TroupeError('BAD_REQUEST', 'a message needs a subject, and its headers must be strings');
  checkSubject(subject);
  const { grant } = caller;
  const prefix = `${host.subjects.root}.`;
  if (!subject.startsWith(prefix)) {
    if (grant.serviceAccount)
      throw new TroupeError('FORBIDDEN', `${subject}: a pod may not publish in the cluster's account`);
    checkPublish(grant, subject);
    return { subject, data, headers: given };
  }
  const [family, second = '', third = ''] = subject.slice(prefix.length).split('.');
  if (family === 'mail') return toMailbox(host, caller, { subject, data, headers: given });
  if (family === 'fact') checkKind(grant, 'kinds', second);
  else if (family === 'dead') checkDeadLetter(caller, second, data);
  else if (family === 'beat' && second === 'kind')
    checkKind(grant, subject === host.subjects.hosted(third).ping ? 'sends' : 'kinds', third);
  else throw new TroupeError('FORBIDDEN', `${subject}: a service credential may not use this subject`);
  return { subject, data, headers: {} };
}

/** A dead letter has the subject of its receiver. The service must host either the receiver or the sender. */
function checkDeadLetter({ grant }: Caller, receiver: string, data: Uint8Array): void {
  if (allowsKind(grant, 'kinds', receiver)) return;
  const { from } = (decode(data) ?? {}) as { from?: unknown };
  checkKind(grant, 'kinds', idOfKey(String(from)).plural);
}

async function toMailbox(host: Host, caller: Caller, given: Outgoing): Promise<Outgoing> {
  const { plural, namespace, name } = parseMailboxSubject(given.subject);
  const id = { plural, namespace, name };
  const { grant } = caller;
  const event = (decode(given.data) ?? {}) as { type?: unknown; body?: unknown };
  const type = String(event.type);
  const to = (isHosted = false) =>
    (isHosted ? host.subjects.hosted(plural).mailbox : host.subjects.mail)(
      shardOf(id, host.limits.shards),
      id,
    );
  for (const field of Object.values(event)) checkDepth(field);
  if (plural === definitionKind.plural && given.headers[HEADER.from] === 'host') {
    checkKind(grant, 'kinds', storagePlural(name));
    const body = type === 'object.apply' ? ownDefinition(name, event.body) : ownProgress(type, event.body);
    return { subject: to(), data: encode({ type, body }), headers: headersOf(caller, given, 'host') };
  }
  // A service that owns dead letters writes its children like any others. Its runtime's have a caller, or no owner.
  const { spec, metadata } = (event.body ?? {}) as Partial<DeadLetter>;
  const isOwn = type === CREATE && (spec?.caller !== undefined || !metadata?.ownerReferences?.length);
  const isWithdrawal = 'isWithdrawal' in Object(event);
  if (plural === deadLetterKind.plural && (isOwn || isWithdrawal || !allowsKind(grant, 'owns', plural))) {
    const own = isWithdrawal
      ? await ownWithdrawal(grant, host.bucket, id, type)
      : ownDeadLetter(grant, id, event);
    checkKindSize(deadLetterKind, id, given.data.length);
    const subject = host.subjects.mail(shardOf(own.id, host.limits.shards), own.id);
    return { subject, data: encode(own.event), headers: headersOf(caller, given, 'host') };
  }
  if (allowsKind(grant, 'kinds', plural)) {
    await hostedDefinition(host, caller, plural);
    checkNamespace(grant, plural, namespace);
    const kept = [...PASSED_HEADERS, HEADER.id, HEADER.from, HEADER.options];
    return { subject: to(true), data: given.data, headers: pick(given.headers, kept) };
  }
  const verb = CHILD_VERB.exec(type)?.[1];
  const isHosted = await authorizeForeign(host, caller, { id, type, verb }, given);
  const from = given.headers[HEADER.from] ?? '';
  checkKind(grant, 'kinds', idOfKey(from).plural);
  const {
    mustHandle,
    wants,
    isSenderDeleted,
    refuseIfBusy,
    acks,
    confirms,
    onRefused,
    callCount,
    ...others
  } = parseOptionsHeader(given.headers) ?? {};
  if (onRefused) checkNamespace(grant, idOfKey(from).plural, idOfKey(from).namespace);
  const headers = {
    ...headersOf(caller, given, from),
    [HEADER.options]: JSON.stringify(
      verb
        ? others
        : { mustHandle, wants, isSenderDeleted, refuseIfBusy, acks, confirms, onRefused, callCount },
    ),
    [HEADER.user]: userHeader(caller.user),
  };
  return { subject: to(isHosted), data: given.data, headers };
}

/** Checks the grant, RBAC and the rules of the API. Resolves to whether a service hosts the receiver's kind. */
async function authorizeForeign(
  host: Host,
  { grant, user }: Caller,
  { id, type, verb }: { id: ActorId; type: string; verb: string | undefined },
  message: Outgoing,
): Promise<boolean> {
  checkKind(grant, verb ? 'owns' : 'sends', id.plural);
  checkNamespace(grant, id.plural, id.namespace);
  if (!host.registry.get(id.plural)) await host.view.freshness.confirm();
  const definition = host.registry.get(id.plural);
  if (!definition) throw unknownKind(id.plural);
  if (!verb && (!definition.isHosted || (RESERVED_EVENT.test(type) && !KERNEL_EVENTS.includes(type))))
    throw new TroupeError('FORBIDDEN', `a service may not send ${JSON.stringify(type)} to ${id.plural}`);
  if (definition.kind.namespaced !== (id.namespace !== ''))
    throw new TroupeError('BAD_REQUEST', `the namespace does not match the scope of ${id.plural}`);
  const address = { ...id, verb: verb ?? 'send' };
  const options = verb ? apiOptionsOf(verb, message as Message) : {};
  for (const permission of permissionsFor(definition.kind, address, options))
    await authorize(host, user, permission);
  checkKindSize(definition.kind, address, message.data.length);
  if (verb === 'create' || verb === 'apply') await checkCreation(host, definition, id);
  return definition.isHosted === true;
}

/** A duplicate request ID returns the stored object, so a service must not be able to reuse another sender's ID. */
function headersOf({ user }: Caller, { headers }: Outgoing, from: string): Headers {
  const id = headers[HEADER.id] && { [HEADER.id]: `${user.username}/${headers[HEADER.id]}` };
  return { ...pick(headers, PASSED_HEADERS), ...id, [HEADER.from]: from };
}

function pick(headers: Headers, names: readonly string[]): Headers {
  return Object.fromEntries(names.flatMap((name) => (name in headers ? [[name, headers[name]!]] : [])));
}

/** The only patch that a service may send to its definition. */
function ownProgress(type: string, body: unknown): object {
  const { resourceVersion, annotations } = (body as CustomResourceDefinition | undefined)?.metadata ?? {};
  const progress = annotations?.[UPGRADE_PROGRESS];
  if (type !== 'object.patch' || typeof progress !== 'string' || !parseUpgradeProgress(progress))
    throw new TroupeError('FORBIDDEN', 'a service may only apply its definition, and report its upgrade');
  return { metadata: { resourceVersion, annotations: { [UPGRADE_PROGRESS]: progress } } };
}

/** Keeps only what `defineKind` sets. A conversion webhook, for one, would make hosts call any address. */
function ownDefinition(name: string, body: unknown): object {
  const { group, names, scope, versions } = (body as CustomResourceDefinition | undefined)?.spec ?? {};
  const { apiVersion, kind } = definitionKind;
  const { annotations: given, resourceVersion } =
    (body as CustomResourceDefinition | undefined)?.metadata ?? {};
  const metadata = {
    name,
    resourceVersion,
    annotations: {
      [HOSTED]: 'true',
      ...pick(given ?? {}, [CHECKED_RELEASE, SERVICE, KIND_SET, DEAD_LETTER_RETENTION]),
    },
  };
  return { apiVersion, kind, metadata, spec: { group, names, scope, versions } };
}

// Builds and parses every subject and bucket name of Troupe. A subject consists of a prefix, the cluster's name and its
// purpose. The reference documentation is generated from SUBJECTS.
import { TroupeError } from '../schemas/errors.ts';
import { type ActorId, fromToken, toToken } from './identity.ts';
import { SUBJECTS } from './subject-families.ts';

export { SUBJECTS };

export const PREFIX = 'troupe';

/** The sender of a message: the node, if the subject has a node's prefix. */
interface SubjectSender {
  readonly node?: string;
}

export interface ApiAddress extends ActorId, SubjectSender {
  readonly verb: string;
}

export interface MailboxAddress extends ActorId, SubjectSender {
  readonly shard: number;
}

const path = (id: ActorId) => `${id.plural}.${toToken(id.namespace)}.${toToken(id.name)}`;

function hostedSubjects(root: string, plural: string) {
  return {
    mailbox: (shard: number, id: ActorId) => `${root}.mail.k${shard}.${path(id)}`,
    mailShard: (shard: number) => `${root}.mail.k${shard}.${plural}.>`,
    ping: `${root}.beat.kind.${plural}`,
    hostBeat: (host: string) => `${root}.beat.kind.${plural}.${toToken(host)}`,
    hostBeats: `${root}.beat.kind.${plural}.*`,
    ownInspections: `${root}.inspect.${plural}.*.*`,
    hostPresence: (host: string) => `${root}.beat.kind.${plural}.${toToken(host)}.here`,
  };
}

/** What the replicas of a kind tell each other for pages. Every service credential may subscribe below this prefix. */
function liveSubjects(root: string) {
  const live = (plural: string) => `${root}.beat.kind.${plural}.live`;
  const ofActor = (verb: string) => (id: ActorId) =>
    `${live(id.plural)}.${verb}.${toToken(id.namespace)}.${toToken(id.name)}`;
  return {
    live: (plural: string) => `${live(plural)}.*.>`,
    progress: ofActor('progress'),
    progressRequest: ofActor('resend'),
    /** A host asks a pod to publish the message of a dead letter. */
    republish: (plural: string) => `${live(plural)}.republish`,
    /** A host asks a replica for the actor and the event of a dead letter's stream message. */
    reroute: (plural: string) => `${live(plural)}.reroute`,
    /** A host asks a replica how far the upgrade of its kind has come. */
    upgradeProgress: (plural: string) => `${live(plural)}.upgrade`,
    /** Tells every process to drop what it remembers of an actor. */
    erased: ofActor('erased'),
    erasures: (plural: string) => `${live(plural)}.erased.*.*`,
    /** A web process reports who follows the kind's actors, and a replica asks it for the whole list. */
    presence: (plural: string, reporter: string) => `${live(plural)}.presence.${reporter}`,
    presenceRequest: (plural: string, reporter: string) => `${live(plural)}.followers.${reporter}`,
    pageStreams: (plural: string, handler: string) => `${live(plural)}.page.${handler}`,
  };
}

/** The subjects for joining, renewing and revoking credentials, and for rotating keys. */
function credentialSubjects(root: string) {
  return {
    join: (token: string) => `${root}.join.${toToken(token)}`,
    joins: `${root}.join.*`,
    trust: (verb: string) => `${root}.trust.${verb}`,
    trusts: `${root}.trust.*`,
    keyHolder: (host: string, verb: string) => `${root}.keys.${toToken(host)}.${verb}`,
    /** Asks a joined computer to renew its credential now. */
    renewNow: (role: string, name: string) =>
      role === 'node' ? `${root}.node.${toToken(name)}.keys.renew` : `${root}.keys.${toToken(name)}.renew`,
    /** A node or host renews its credential under its own name. */
    renewal: (role: string, name: string) => `${root}.from.${toToken(name)}.renew.${role}`,
    renewals: `${root}.from.*.renew.*`,
    /** A node requests the NATS credential of one of its pods. */
    podCredential: (node: string) => `${root}.from.${toToken(node)}.credential`,
    podCredentials: `${root}.from.*.credential`,
    /** Notifies a node that it must request that credential again. */
    podCredentialChanged: (node: string, uid: string) =>
      `${root}.node.${toToken(node)}.credential.${toToken(uid)}`,
  };
}

/** Builds the subjects of one cluster. `_` stands for an empty namespace or name. */
export function subjectsOf(cluster: string) {
  const root = `${PREFIX}.${toToken(cluster)}`;
  return {
    root,
    all: `${root}.>`,
    api: (verb: string, id: ActorId) => `${root}.api.${verb}.${path(id)}`,
    apiVerb: (verb: string) => `${root}.api.${verb}.*.*.*`,
    actors: `${root}.actor.>`,
    user: (credential: string) => `${root}.user.${toToken(credential)}.>`,
    userActors: (credential: string) => `${root}.user.${toToken(credential)}.actor`,
    users: `${root}.user.*.>`,
    hosting: (credential: string | undefined, operation: string) =>
      `${root}.hosting.${toToken(credential ?? '')}.${operation}`,
    hostings: `${root}.hosting.*.*`,
    mail: (shard: number, id: ActorId) => `${root}.mail.${shard}.${path(id)}`,
    mailShard: (shard: number) => `${root}.mail.${shard}.>`,
    node: (node: string, verb: string) => `${root}.node.${toToken(node)}.${verb}`,
    nodeAll: (node: string) => `${root}.node.${toToken(node)}.*`,
    /** Notifies a node that it must request its NetworkPolicy rules again. */
    policiesChanged: (node: string) => `${root}.node.${toToken(node)}.policies.changed`,
    /** The subjects that one node publishes on. */
    fromNode: (node: string) => fromOneNode(`${root}.from.${toToken(node)}`),
    /** The same subjects with a wildcard for the node. Hosts subscribe to them, and nodes to the drain subjects. */
    fromNodes: fromAnyNode(root),
    fact: (id: ActorId, fact: string) => `${root}.fact.${path(id)}.${fact}`,
    /** `filter` is a key filter such as `pods.default.*`, or `>`. */
    facts: (filter = '>') => `${root}.fact.${filter === '>' ? '>' : `${filter}.>`}`,
    storedFact: (key: string, fact: string) => `${root}.stored.${key}.${fact}`,
    storedFacts: (filter = '>') => `${root}.stored.${filter === '>' ? '>' : `${filter}.>`}`,
    image: (id: string, part: string) => `${root}.images.${id}.${part}`,
    beat: (nodeName: string) => `${root}.beat.${toToken(nodeName)}`,
    beats: `${root}.beat.*`,
    hostBeat: (host: string) => `${root}.beat.host.${toToken(host)}`,
    hostBeats: `${root}.beat.host.*`,
    /** A host answers pings here for as long as it is connected. It is unrelated to the `presence` of a kind. */
    hostPresence: (host: string) => `${root}.beat.host.${toToken(host)}.here`,
    /** For a kind that users' services host. Its shards are numbered `k0`, `k1`, … */
    hosted: (plural: string) => hostedSubjects(root, plural),
    /** A service with a limited credential is named `<credential>:<name>`, and may subscribe only below that ID. */
    hostMetrics: (host: string) =>
      `${root}.metrics.host.${toToken(host).replace(/^([0-9a-f]{12})=3A(?=.)/, '$1.')}`,
    metricsHosts: `${root}.metrics.hosts`,
    ...credentialSubjects(root),
    ...liveSubjects(root),
    projection: (plural: string, name: string) => `${root}.projection.${plural}.${toToken(name)}`,
    /** A NATS micro service that provisions volumes. */
    storage: (name: string, verb: string) => `${root}.storage.${toToken(name)}.${verb}`,
    /** A Service that is exposed as a NATS subject. */
    service: (namespace: string, name: string) => `${root}.svc.${toToken(namespace)}.${toToken(name)}`,
    services: `${root}.svc.>`,
    held: (autoscaler: ActorId) => `${root}.held.${path(autoscaler)}`,
    dead: (id: ActorId) => `${root}.dead.${path(id)}`,
    audit: `${root}.audit`,
    deadAll: `${root}.dead.>`,
    pages: (list: string) => `${root}.pages.${list}`,
    inspect: (id: ActorId) => `${root}.inspect.${path(id)}`,
    inspections: `${root}.inspect.*.*.*`,
  };
}

function fromOneNode(from: string) {
  return {
    all: `${from}.>`,
    api: (verb: string, id: ActorId) => `${from}.api.${verb}.${path(id)}`,
    mail: (shard: number, id: ActorId) => `${from}.mail.${shard}.${path(id)}`,
    fact: (id: ActorId, fact: string) => `${from}.fact.${path(id)}.${fact}`,
    cluster: (verb: string) => `${from}.cluster.${verb}`,
    tunnel: `${from}.tunnel`,
    policies: `${from}.policies`,
    access: `${from}.access`,
    drain: (uid: string) => `${from}.drain.${toToken(uid)}`,
    drained: (requester: string, uid: string) => `${from}.drained.${toToken(requester)}.${toToken(uid)}`,
  };
}

function fromAnyNode(root: string) {
  return {
    api: `${root}.from.*.api.>`,
    mailShard: (shard: number) => `${root}.from.*.mail.${shard}.>`,
    facts: `${root}.from.*.fact.>`,
    cluster: `${root}.from.*.cluster.*`,
    tunnel: `${root}.from.*.tunnel`,
    policies: `${root}.from.*.policies`,
    access: `${root}.from.*.access`,
    drain: `${root}.from.*.drain.*`,
    drained: (requester: string) => `${root}.from.*.drained.${toToken(requester)}.*`,
  };
}

export type Subjects = ReturnType<typeof subjectsOf>;

/** The subjects of a stream after its handshake, one for each direction. */
export interface Rendezvous {
  /** To the accepting side. */
  readonly up: string;
  /** To the opening side. */
  readonly down: string;
}

const RENDEZVOUS_ID = /^[-_=A-Za-z0-9]{1,512}\.[A-Za-z0-9]{8,64}$/;

/** `<node>.<token>`, which the accepting side sends in a header. */
export function rendezvousId(node: string, token: string): string {
  return `${toToken(node)}.${token}`;
}

/** The rendezvous subjects for an ID, in the cluster of `subject`. Undefined if the ID is invalid. */
export function rendezvousOf(subject: string, text: string | undefined): Rendezvous | undefined {
  if (text === undefined || !RENDEZVOUS_ID.test(text)) return undefined;
  const [prefix, cluster] = subject.split('.');
  const [node, token] = text.split('.');
  const root = `${prefix}.${cluster}`;
  return { up: `${root}.node.${node}.in.${token}`, down: `${root}.from.${node}.stream.${token}` };
}

/** Bucket names of a cluster. */
export function bucketsOf(cluster: string) {
  const name = `${PREFIX}_${toToken(cluster)}`;
  return { objects: name, leases: `${name}_leases`, events: `${name}_events` };
}

export function factStreamOf(cluster: string): string {
  return `${bucketsOf(cluster).objects}_facts`;
}

export function imageStreamOf(cluster: string): string {
  return `${bucketsOf(cluster).objects}_images`;
}

/**
 * Splits a subject into the sending node, if it has a node's prefix, and the remaining tokens after the cluster's name.
 */
function splitSender(subject: string): SubjectSender & { readonly tokens: readonly string[] } {
  const all = subject.split('.');
  if (all[2] === 'from' && all[3]) return { node: fromToken(all[3]), tokens: all.slice(4) };
  return { tokens: all.slice(2) };
}

/** Parses `…api.<verb>.<plural>.<namespace>.<name>`, with or without a node's prefix. */
export function parseApi(subject: string): ApiAddress {
  const { tokens, ...sender } = splitSender(subject);
  const [family, verb, plural, namespace, name, ...more] = tokens;
  if (family !== 'api' || !verb || !plural || !namespace || !name || more.length > 0) {
    throw new TroupeError('BAD_REQUEST', `subject "${subject}" does not have the form ${SUBJECTS.api.form}`);
  }
  return { ...sender, verb, plural, namespace: fromToken(namespace), name: fromToken(name) };
}

/** Parses `…mail.<shard>.<plural>.<namespace>.<name>`, with or without a node's prefix. */
export function parseMailboxSubject(subject: string): MailboxAddress {
  const { tokens, ...sender } = splitSender(subject);
  const [family, shard, plural, namespace, name, ...more] = tokens;
  if (family !== 'mail' || !shard || !plural || !namespace || !name || more.length > 0) {
    throw new TroupeError('BAD_REQUEST', `subject "${subject}" does not have the form ${SUBJECTS.mail.form}`);
  }
  return {
    ...sender,
    shard: Number(shard.replace('k', '')),
    plural,
    namespace: fromToken(namespace),
    name: fromToken(name),
  };
}

/** Reads `…from.<node>.fact.<plural>.<namespace>.<name>.<fact>`. */
export function parseNodeFact(subject: string): { node: string; id: ActorId; fact: string } {
  const { tokens, node } = splitSender(subject);
  const [family, plural, namespace, name, fact, ...more] = tokens;
  if (!node || family !== 'fact' || !plural || !namespace || !name || !fact || more.length > 0) {
    throw new TroupeError('BAD_REQUEST', `subject "${subject}" is not a node fact subject`);
  }
  return { node, id: { plural, namespace: fromToken(namespace), name: fromToken(name) }, fact };
}

/** Reads `…from.<node>.drain.<uid>` and `…from.<node>.drained.<requester>.<uid>`. */
export function parseDrain(subject: string): { node: string; uid: string } {
  const { tokens, node = '' } = splitSender(subject);
  return { node, uid: fromToken(tokens.at(-1) ?? '') };
}

/** Reads `…from.<node>.cluster.<verb>`. */
export function parseNodeRequestSubject(subject: string): { node: string; verb: string } {
  const { tokens, node } = splitSender(subject);
  const [family, verb, ...more] = tokens;
  if (!node || family !== 'cluster' || !verb || more.length > 0) {
    throw new TroupeError('BAD_REQUEST', `subject "${subject}" is not a node request subject`);
  }
  return { node, verb };
}

/** Reads `…fact.<plural>.<namespace>.<name>.<fact>`. */
export function parseFact(subject: string): ActorId & { fact: string } {
  const [, , family, plural, namespace, name, fact, ...more] = subject.split('.');
  if (family !== 'fact' || !plural || !namespace || !name || !fact || more.length > 0) {
    throw new TroupeError('BAD_REQUEST', `subject "${subject}" does not have the form ${SUBJECTS.fact.form}`);
  }
  return { plural, namespace: fromToken(namespace), name: fromToken(name), fact };
}

/** Reads the last token of `…node.<node>.<verb>`. */
export function parseNodeVerb(subject: string): string {
  return subject.slice(subject.lastIndexOf('.') + 1);
}

/** Reads `…from.<name>.renew.<role>`. */
export function parseRenewal(subject: string): { name: string; role: string } {
  const { tokens, node } = splitSender(subject);
  const [family, role, ...more] = tokens;
  if (!node || family !== 'renew' || !role || more.length > 0) {
    throw new TroupeError('BAD_REQUEST', `subject "${subject}" is not a credential renewal subject`);
  }
  return { name: node, role };
}

/** Reads the token's id from `…join.<token>`. */
export function parseJoin(subject: string): string {
  return fromToken(subject.slice(subject.lastIndexOf('.') + 1));
}

/** Reads the last token of `…trust.<verb>`. */
export function parseTrust(subject: string): string {
  return subject.slice(subject.lastIndexOf('.') + 1);
}

/** Reads the actor's key from `…inspect.<plural>.<namespace>.<name>`. */
export function parseInspect(subject: string): string {
  return subject.split('.').slice(3).join('.');
}

/** Reads the actor's key from `…beat.kind.<plural>.live.erased.<namespace>.<name>`. */
export function parseErased(subject: string): string {
  const [plural, , , namespace, name] = subject.split('.').slice(-5);
  return `${plural}.${namespace}.${name}`;
}

/** Reads `…hosting.<credential>.<operation>`. The credential is undefined for an administrator. */
export function parseHosting(subject: string): { credential: string | undefined; operation: string } {
  const [, , , credential, operation = ''] = subject.split('.');
  return { credential: credential === '_' ? undefined : credential, operation };
}

export const CLUSTER_NAME_RULE = 'a name of letters, digits, "-" and "."';

/** Any other character is escaped in a way that the name of a bucket does not allow. */
export function isClusterName(name: unknown): boolean {
  return typeof name === 'string' && /^[A-Za-z0-9.-]+$/.test(name);
}

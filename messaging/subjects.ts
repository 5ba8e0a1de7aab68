// Builds and parses every subject and bucket name of Troupe. A subject consists of a prefix, the cluster's name and its
// purpose. The reference documentation is generated from SUBJECTS.
import { TroupeError } from '../schemas/errors.ts';
import { type ActorId, fromToken, toToken } from './identity.ts';

export const PREFIX = 'troupe';

/** Describes the families of subjects for the documentation. The functions below build them. */
export const SUBJECTS = {
  api: {
    form: 'troupe.<cluster>.api.<verb>.<plural>.<namespace>.<name>',
    about: 'The public API, a NATS micro service: JSON in, the object or a v1 Status out.',
  },
  user: {
    form: 'troupe.<cluster>.user.<credential>.api.<verb>.<plural>.<namespace>.<name>',
    about:
      'The public API for a limited credential. A host authorizes each request with RBAC and forwards it.',
  },
  mail: {
    form: 'troupe.<cluster>.mail.<shard>.<plural>.<namespace>.<name>',
    about: "An actor's mailbox, subscribed by the host that holds the shard.",
  },
  node: {
    form: 'troupe.<cluster>.node.<node>.<verb>',
    about: "A node agent's mailbox.",
  },
  from: {
    form: 'troupe.<cluster>.from.<node>.<family>.…',
    about:
      'Messages from a node: its `api`, `mail`, `fact` and `cluster` subjects, behind this prefix. A ' +
      'node may publish only under its own name, so the subject authenticates the sender.',
  },
  tunnel: {
    form: 'troupe.<cluster>.from.<node>.tunnel',
    about: "Opens a stream that carries one pod's TLS connection to a gateway of the Kubernetes API.",
  },
  drain: {
    form: 'troupe.<cluster>.from.<node>.drain.<uid>, then troupe.<cluster>.from.<other>.drained.<node>.<uid>',
    about:
      'Before terminating a pod, its node repeats this request until every other node ' +
      'confirms that it routes no new connections to the pod.',
  },
  fact: {
    form: 'troupe.<cluster>.fact.<plural>.<namespace>.<name>.<fact>',
    about: 'Announced after a commit: one CloudEvents JSON message.',
  },
  stored: {
    form: 'troupe.<cluster>.stored.<plural>.<namespace>.<name>.<fact>',
    about: 'With `--fact-retention`: committed facts, in the stream `troupe_<cluster>_facts`.',
  },
  beat: {
    form: 'troupe.<cluster>.beat.<node>',
    about: 'Heartbeats of nodes; those of hosts go to `troupe.<cluster>.beat.host.<host>`.',
  },
  dead: {
    form: 'troupe.<cluster>.dead.<plural>.<namespace>.<name>',
    about: 'Dead letters, with the reason.',
  },
  inspect: {
    form: 'troupe.<cluster>.inspect.<plural>.<namespace>.<name>',
    about:
      "Between hosts, for the `inspect` verb. Every host starts to record messages, and the actor's owner replies.",
  },
  metrics: {
    form: 'troupe.<cluster>.metrics.host.<host>, and troupe.<cluster>.node.<node>.metrics',
    about:
      'Replies with Prometheus metrics. On `troupe.<cluster>.metrics.hosts` every host replies with its name.',
  },
  join: {
    form: 'troupe.<cluster>.join.<token>',
    about: 'Requests a credential; the only subject a join token may publish to. Served by signing hosts.',
  },
  trust: {
    form: 'troupe.<cluster>.trust.<verb>',
    about:
      'For administrators: `token` and `user` sign a credential, `revoke` revokes one. Served by signing hosts.',
  },
  storage: {
    form: 'troupe.<cluster>.storage.<name>.<verb>',
    about:
      'Requests to a NATS micro service that provisions volumes for StorageClasses whose provisioner is ' +
      '`nats.troupe.dev/<name>`. The messages are the same as for nodes.',
  },
  service: {
    form: 'troupe.<cluster>.svc.<namespace>.<name>.…',
    about:
      'A Service annotated with `troupe.dev/nats: http`, exposed as a NATS micro service with one ' +
      'instance per ready pod. Tokens after the name form the path: `…web.api.items` is `/api/items`.',
  },
  stream: {
    form: '<reply>, then troupe.<cluster>.from.<node>.stream.<token> and troupe.<cluster>.node.<node>.in.<token>',
    about:
      "A stream. The node sends on the opening request's reply subject until the client " +
      'subscribes to the second subject. The client sends on the third.',
  },
} as const;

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
    hostPresence: (host: string) => `${root}.beat.kind.${plural}.${toToken(host)}.here`,
  };
}

/** Builds the subjects of one cluster. `_` stands for an empty namespace or name. */
export function subjectsOf(cluster: string) {
  const root = `${PREFIX}.${toToken(cluster)}`;
  const from = (node: string) => `${root}.from.${toToken(node)}`;
  return {
    root,
    all: `${root}.>`,
    api: (verb: string, id: ActorId) => `${root}.api.${verb}.${path(id)}`,
    apiVerb: (verb: string) => `${root}.api.${verb}.*.*.*`,
    user: (credential: string) => `${root}.user.${toToken(credential)}.>`,
    users: `${root}.user.*.>`,
    mail: (shard: number, id: ActorId) => `${root}.mail.${shard}.${path(id)}`,
    mailShard: (shard: number) => `${root}.mail.${shard}.>`,
    node: (node: string, verb: string) => `${root}.node.${toToken(node)}.${verb}`,
    nodeAll: (node: string) => `${root}.node.${toToken(node)}.*`,
    /** Notifies a node that it must request its NetworkPolicy rules again. */
    policiesChanged: (node: string) => `${root}.node.${toToken(node)}.policies.changed`,
    /** The subjects that one node publishes on. */
    fromNode: (node: string) => ({
      all: `${from(node)}.>`,
      api: (verb: string, id: ActorId) => `${from(node)}.api.${verb}.${path(id)}`,
      mail: (shard: number, id: ActorId) => `${from(node)}.mail.${shard}.${path(id)}`,
      fact: (id: ActorId, fact: string) => `${from(node)}.fact.${path(id)}.${fact}`,
      cluster: (verb: string) => `${from(node)}.cluster.${verb}`,
      tunnel: `${from(node)}.tunnel`,
      policies: `${from(node)}.policies`,
      drain: (uid: string) => `${from(node)}.drain.${toToken(uid)}`,
      drained: (requester: string, uid: string) =>
        `${from(node)}.drained.${toToken(requester)}.${toToken(uid)}`,
    }),
    /** The same subjects with a wildcard for the node. Hosts subscribe to them, and nodes to the drain subjects. */
    fromNodes: fromAnyNode(root),
    fact: (id: ActorId, fact: string) => `${root}.fact.${path(id)}.${fact}`,
    /** `filter` is a key filter such as `pods.default.*`, or `>`. */
    facts: (filter = '>') => `${root}.fact.${filter === '>' ? '>' : `${filter}.>`}`,
    storedFact: (key: string, fact: string) => `${root}.stored.${key}.${fact}`,
    storedFacts: (filter = '>') => `${root}.stored.${filter === '>' ? '>' : `${filter}.>`}`,
    beat: (nodeName: string) => `${root}.beat.${toToken(nodeName)}`,
    beats: `${root}.beat.*`,
    hostBeat: (host: string) => `${root}.beat.host.${toToken(host)}`,
    hostBeats: `${root}.beat.host.*`,
    /** A host replies on this subject for as long as it is connected. */
    hostPresence: (host: string) => `${root}.beat.host.${toToken(host)}.here`,
    /** For a kind that users' services host. Its shards are numbered `k0`, `k1`, … */
    hosted: (plural: string) => hostedSubjects(root, plural),
    hostMetrics: (host: string) => `${root}.metrics.host.${toToken(host)}`,
    metricsHosts: `${root}.metrics.hosts`,
    join: (token: string) => `${root}.join.${toToken(token)}`,
    joins: `${root}.join.*`,
    trust: (verb: string) => `${root}.trust.${verb}`,
    trusts: `${root}.trust.*`,
    /** A node or host renews its credential under its own name. */
    renewal: (role: string, name: string) => `${from(name)}.renew.${role}`,
    renewals: `${root}.from.*.renew.*`,
    /** A NATS micro service that provisions volumes. */
    storage: (name: string, verb: string) => `${root}.storage.${toToken(name)}.${verb}`,
    /** A Service that is exposed as a NATS subject. */
    service: (namespace: string, name: string) => `${root}.svc.${toToken(namespace)}.${toToken(name)}`,
    services: `${root}.svc.>`,
    dead: (id: ActorId) => `${root}.dead.${path(id)}`,
    deadAll: `${root}.dead.>`,
    inspect: (id: ActorId) => `${root}.inspect.${path(id)}`,
    inspections: `${root}.inspect.*.*.*`,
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

/**
 * Splits a subject into the sending node, if it has a node's prefix, and the remaining tokens after the cluster's name.
 */
function splitSender(subject: string): SubjectSender & { readonly tokens: readonly string[] } {
  const [, , family, node, ...tokens] = subject.split('.');
  if (family === 'from' && node) return { node: fromToken(node), tokens };
  return { tokens: subject.split('.').slice(2) };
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

/** Reads `…beat.<node>`. */
export function parseBeat(subject: string): string {
  return fromToken(subject.slice(subject.lastIndexOf('.') + 1));
}

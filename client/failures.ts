// Finds the failed work of users' kinds, and groups it by kind and cause. It holds one page at a time.

import type { FailedWork, FailureList, ObjectName } from '../messaging/failure-list.ts';
import { type ActorId, hashOf, keyOf } from '../messaging/identity.ts';
import type { ActorInspection } from '../messaging/inspection.ts';
import { idOf } from '../schemas/custom/actor-name.ts';
import { REVIEW_HEADINGS } from '../schemas/custom/failure-text.ts';
import { CAUSE_ID, type FailureCause, isFailedWork, unservedFailure } from '../schemas/custom/failures.ts';
import { type DeadLetter, deadLetterKind } from '../schemas/dead-letter.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import type { Kind } from '../schemas/kind.ts';
import { checkArgument, fields, must, text } from '../schemas/options.ts';
import type { Client } from './client.ts';
import { collectionOf, DEFAULT_NAMESPACE, qualifiedKindName } from './target.ts';

export interface FailuresOptions {
  /** Only the failures with this cause are listed. Default: all causes. */
  readonly cause?: string;
  /** Only the failures in this namespace are listed. Default: all namespaces. */
  readonly namespace?: string;
}

/** The failed work of one kind that has one cause. Its message, stack, release and calls are those of the latest. */
export interface Failure extends FailureCause {
  /** Such as `orders.example.dev`. */
  readonly kind: string;
  /** The failed actors, or the receivers of the dead letters. */
  readonly actors: number;
  /** The dead letters. */
  readonly messages: number;
  /** When the oldest and the newest of these failures began, in RFC 3339. */
  readonly firstSeen?: string;
  readonly lastSeen?: string;
  /** Up to five of the actors. `app.actor()` accepts each as an ID. */
  readonly samples: readonly { readonly namespace: string; readonly id: string }[];
  /** The command to run next, after you have fixed the cause. */
  readonly command: string;
}

export const FAILURES_OPTIONS = fields<FailuresOptions>({
  cause: must('the ID of a cause: 8 hexadecimal digits', (id) => typeof id === 'string' && CAUSE_ID.test(id)),
  namespace: text,
});

/** Further causes of a kind are counted under `other`. Beyond `receivers`, an actor can be counted more than once. */
export const GROUP_LIMITS = { causes: 1_000, receivers: 500_000 };
const SAMPLES = 5;
const OTHER = 'other';
/** Matches every actor. Unlike other lists, one by record version does not wait for an upgrade. */
const ANY_VERSION = 'recordVersion!=0';

/**
 * Yields the pages of a kind's failed actors, or of all dead letters. Pass a page's `metadata.continue` to resume after
 * it. Errors: `FORBIDDEN`, `UNAVAILABLE`.
 */
export async function* failurePages(
  client: Pick<Client, 'raw'>,
  collection: ActorId,
  options: { readonly cause?: string; readonly limit?: number; readonly continue?: string } = {},
): AsyncGenerator<FailureList> {
  let token = options.continue;
  do {
    const reply = await client.raw.ask('failures', collection, { options: { ...options, continue: token } });
    const page = reply.value as FailureList;
    yield page;
    token = page.metadata.continue;
  } while (token);
}

/** The most recent causes come first. What the user may not list is reported to `onForbidden`, unless it is `named`. */
export async function findFailures(
  client: Client,
  named: Kind | undefined,
  options: FailuresOptions = {},
  onForbidden = (error: TroupeError) => client.raw.requester.onWarning(error.message),
): Promise<Failure[]> {
  checkArgument(FAILURES_OPTIONS, options, 'options');
  const { cause, namespace } = options;
  if (named && !named.isSelectableByState)
    throw new TroupeError('BAD_REQUEST', `${named.singular} is not a kind from defineKind`);
  const kinds = named ? [named] : usersKinds(await client.kinds.refresh());
  const groups = new Groups(kinds, named && qualifiedKindName(named));
  for (const kind of [...kinds, deadLetterKind]) {
    const collection = collectionOf(kind, namespace);
    try {
      for await (const page of failurePages(client, collection, { cause })) groups.add(page);
      const unserved = { ...unservedFailure(kind.kind), kind: qualifiedKindName(kind) };
      const isWanted = kind.isSelectableByState && (cause ?? unserved.cause) === unserved.cause;
      if (
        isWanted &&
        (await isUnserved(client, collection)) &&
        (await findObject(client, collection, ANY_VERSION))
      )
        groups.groupOf(unserved);
    } catch (error) {
      if (kind === named || !hasCode(error, 'FORBIDDEN')) throw error;
      onForbidden(error);
    }
  }
  return groups.failures;
}

export function usersKinds({ preferred }: { readonly preferred: readonly Kind[] }): Kind[] {
  return preferred.filter((kind) => kind.isSelectableByState);
}

/** False if the kind is served, or if the user may not get its objects. */
export async function isUnserved(client: Pick<Client, 'raw'>, id: ActorId): Promise<boolean> {
  try {
    return ((await client.raw.ask('inspect', id)).value as ActorInspection).isUnserved === true;
  } catch (error) {
    if (hasCode(error, 'FORBIDDEN', 'UNSUPPORTED')) return false;
    throw error;
  }
}

/** One that is addressed to the actor. It can be in any namespace, so all are searched if the user may list them. */
export async function firstDeadLetter(
  client: Pick<Client, 'raw'>,
  kind: Kind,
  { namespace, name }: ObjectName,
  uid?: string,
): Promise<DeadLetter | undefined> {
  const key = keyOf({ plural: kind.plural, namespace, name });
  const hasEnded = ({ spec }: DeadLetter) =>
    uid && spec?.sender === key && (spec.receiver?.uid ?? uid) !== uid;
  const escaped = name.replace(/[\\,=]/g, '\\$&');
  const fieldSelector = `spec.receiver.kind=${qualifiedKindName(kind)},spec.receiver.name=${escaped}`;
  const search = (within?: string) =>
    findObject<DeadLetter>(
      client,
      collectionOf(deadLetterKind, within),
      fieldSelector,
      (letter) =>
        isFailedWork(letter) && !hasEnded(letter) && (letter.spec?.receiver?.namespace ?? '') === namespace,
    );
  return search().catch((error) => (hasCode(error, 'FORBIDDEN') ? search(namespace) : Promise.reject(error)));
}

/** A page of a large kind can be empty although more follow. */
async function findObject<T>(
  client: Pick<Client, 'raw'>,
  collection: ActorId,
  fieldSelector?: string,
  accepts: (object: T) => boolean = () => true,
): Promise<T | undefined> {
  let token: string | undefined;
  do {
    const { list } = await client.raw.list(collection, { fieldSelector, limit: 16, continue: token });
    const found = (list.items as T[]).find(accepts);
    if (found) return found;
    token = list.metadata.continue;
  } while (token);
  return undefined;
}

type Latest = FailureList['causes'][number];

interface Group {
  latest: Latest;
  actors: number;
  messages: number;
  firstSeen?: string;
  readonly samples: ObjectName[];
  /** The first one. */
  deadLetter?: ObjectName;
  /** False if one of its dead letters is not addressed to an actor. */
  hasOnlyReceivers: boolean;
  /** Up to two, which is enough to choose between `-n` and `-A`. */
  readonly namespaces: Set<string>;
}

class Groups {
  readonly #kinds: readonly Kind[];
  readonly #only: string | undefined;
  readonly #groups = new Map<string, Group>();
  /** A hash of each group and actor that a dead letter was counted for. */
  readonly #receivers = new Set<number>();

  constructor(kinds: readonly Kind[], only: string | undefined) {
    this.#kinds = kinds;
    this.#only = only;
  }

  get failures(): Failure[] {
    const failures = [...this.#groups.values()].map((group) => {
      const { since: lastSeen, kind, ...cause } = group.latest;
      const { actors, messages, firstSeen } = group;
      const samples = group.samples.map((metadata) => ({
        namespace: metadata.namespace,
        id: idOf({ metadata }),
      }));
      const command = commandFor(group, this.#shortName(kind));
      return { kind, ...cause, actors, messages, firstSeen, lastSeen, samples, command };
    });
    // A kind without a replica comes first, since nothing else can be repaired until it has one.
    const order = ({ lastSeen = '~', cause }: Failure) => `${lastSeen} ${cause}`;
    return failures.sort((left, right) => (order(left) < order(right) ? 1 : -1));
  }

  add({ items, causes }: FailureList): void {
    const wanted = causes.filter(({ kind }) => kind === (this.#only ?? kind));
    const groups = new Map(wanted.map((one) => [`${one.kind} ${one.cause}`, this.groupOf(one)]));
    for (const work of items) {
      const group = groups.get(`${work.kind} ${work.cause}`);
      if (group) this.#count(group, work);
    }
  }

  groupOf(given: Latest): Group {
    const isListed =
      this.#groups.has(`${given.kind} ${given.cause}`) || this.#groups.size < GROUP_LIMITS.causes;
    const latest = isListed ? given : { ...given, cause: OTHER };
    const id = `${latest.kind} ${latest.cause}`;
    const group = this.#groups.get(id) ?? {
      latest,
      actors: 0,
      messages: 0,
      samples: [],
      hasOnlyReceivers: true,
      namespaces: new Set(),
    };
    if ((latest.since ?? '') > (group.latest.since ?? '')) group.latest = latest;
    this.#groups.set(id, group);
    return group;
  }

  #count(group: Group, { since, actor, deadLetter }: FailedWork): void {
    if (since && !(group.firstSeen && group.firstSeen < since)) group.firstSeen = since;
    if (group.namespaces.size < 2) group.namespaces.add((actor ?? deadLetter)!.namespace);
    group.deadLetter ??= deadLetter;
    if (deadLetter) group.messages += 1;
    group.hasOnlyReceivers &&= actor !== undefined;
    if (!actor) return;
    if (deadLetter) {
      const id = `${group.latest.kind} ${group.latest.cause} ${actor.namespace} ${actor.name}`;
      const hash = hashOf(id) * 2 ** 21 + (hashOf(`${actor.name} ${id}`) >>> 11);
      if (this.#receivers.has(hash)) return;
      if (this.#receivers.size < GROUP_LIMITS.receivers) this.#receivers.add(hash);
    }
    group.actors += 1;
    if (group.samples.length < SAMPLES) group.samples.push(actor);
  }

  /** `orders` for `orders.example.dev`, unless another kind has that plural. */
  #shortName(kind: string): string {
    const [plural] = kind.split('.');
    const alike = this.#kinds.filter(({ resource }) => resource === plural);
    return alike.length === 1 && qualifiedKindName(alike[0]!) === kind ? plural! : kind;
  }
}

function commandFor(group: Group, kind: string): string {
  const { latest, namespaces, deadLetter, hasOnlyReceivers } = group;
  const [sample] = group.samples;
  const { sort, cause, reason, name = '', needsReview } = latest;
  const scope = (namespace = '') => (['', DEFAULT_NAMESPACE].includes(namespace) ? [] : ['-n', namespace]);
  const all = namespaces.size > 1 ? ['-A'] : scope([...namespaces][0]);
  const command = (...words: string[]) => ['troupe', ...words.map(shellWord)].join(' ');
  if (sort === 'unserved' || cause === OTHER) return command('actor', 'failures', kind, ...all);
  if (REVIEW_HEADINGS.has(reason) || reason === 'Omitted')
    return command(
      'get',
      'deadletters',
      '--field-selector',
      `spec.review=${reason}`,
      '-o',
      'yaml',
      ...scope(deadLetter!.namespace),
    );
  if (needsReview)
    return command(
      'actor',
      'redeliver',
      '--field-selector',
      [
        `spec.code=${reason === 'Refused' ? 'CONFLICT' : reason}`,
        ...(/^[\w.-]+$/.test(name) ? [`spec.type=${name}`] : []),
        ...(hasOnlyReceivers ? [`spec.receiver.kind=${latest.kind}`] : []),
      ].join(),
      ...scope(deadLetter!.namespace),
    );
  if (sort === 'overdue') return command('why', `${kind}/${sample!.name}`, ...scope(sample!.namespace));
  return command('actor', 'retry', kind, '--cause', cause, ...all);
}

function shellWord(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}

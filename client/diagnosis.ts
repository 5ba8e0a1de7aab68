// Finds what is wrong with a user's actor, and what it waits for. It follows a wait to the actor at its other end.
import { type ActorId, fromToken, idOfKey, keyOf } from '../messaging/identity.ts';
import type { ActorInspection, InspectedWait } from '../messaging/inspection.ts';
import { humanDuration } from '../schemas/columns/age.ts';
import { idOf } from '../schemas/custom/actor-name.ts';
import { failureOfDeadLetter } from '../schemas/custom/failures.ts';
import { stuckConditionOf } from '../schemas/custom/stuck.ts';
import { type ErrorCode, hasCode } from '../schemas/errors.ts';
import type { Kind } from '../schemas/kind.ts';
import type { KubeObject } from '../schemas/object.ts';
import { type ActorEvidence, type ActorProblem, actorProblems } from './actor-problems.ts';
import type { Client } from './client.ts';
import { firstDeadLetter } from './failures.ts';

/** One fact about one actor. */
export interface ActorFinding {
  readonly kind: string;
  readonly namespace?: string;
  readonly name: string;
  /** One word, such as `Permit` or `Stuck`. Later releases can add more. */
  readonly reason: string;
  readonly message: string;
}

export interface ActorDiagnosis {
  /** What is wrong with the actor. Empty if it only waits. */
  readonly causes: readonly ActorFinding[];
  /** What it waits for, followed by the causes and waits of the actors that it waits for. */
  readonly waits: readonly ActorFinding[];
}

type Source = Pick<Client, 'raw' | 'clock'>;

const MAX_FOLLOWED = 16;
/** Actors are inspected one after another, so younger calls may never have waited at the same time. */
const CYCLE_AFTER_MS = 1_000;
const FOLLOWED: readonly InspectedWait['reason'][] = ['Call', 'Delivery', 'ReceiverFull'];
/** The name in the key of an actor that the user may not get. */
const HIDDEN = '._._';

/** `object` is the actor as it was just read. */
export async function diagnoseActor(client: Source, kind: Kind, object: KubeObject): Promise<ActorDiagnosis> {
  const { namespace = '', name } = object.metadata;
  const id = { plural: kind.plural, namespace, name };
  const [inspection, letter] = await Promise.all([
    inspect(client, id),
    firstDeadLetter(client, kind, { namespace, name }, object.metadata.uid).catch(
      unless('FORBIDDEN', 'UNSUPPORTED'),
    ),
  ]);
  const evidence = {
    kind: kind.kind,
    inspection,
    ...evidenceIn(object),
    letter: letter && failureOfDeadLetter(letter),
  };
  const problems = actorProblems(evidence, client.clock.now());
  const walk = new Walk(client, keyOf(id));
  await walk.follow(kind.kind, id, inspection, [keyOf(id)]);
  return {
    causes: [...problems, ...walk.cycles].map((one) => findingOf(kind.kind, id, one)),
    waits: walk.waits,
  };
}

/** The cycle of calls that an actor waits in, if there is one. */
export async function cycleOf(client: Source, kind: Kind, id: ActorId): Promise<ActorProblem | undefined> {
  const walk = new Walk(client, keyOf(id));
  await walk.follow(kind.kind, id, await inspect(client, id), [keyOf(id)]);
  return walk.cycles[0];
}

class Walk {
  readonly waits: ActorFinding[] = [];
  readonly cycles: ActorProblem[] = [];
  readonly #client: Source;
  readonly #seen: Set<string>;

  constructor(client: Source, first: string) {
    this.#client = client;
    this.#seen = new Set([first]);
  }

  /** `callers` ends with this actor, and each one before it has awaited a call to the next for a while. */
  async follow(
    kind: string,
    id: ActorId,
    inspection: ActorInspection | undefined,
    callers: readonly string[],
  ): Promise<void> {
    const waits = inspection?.waits ?? [];
    const nowMs = this.#client.clock.now();
    for (const wait of waits)
      this.waits.push(findingOf(kind, id, { reason: wait.reason, message: textOf(wait, nowMs) }));
    for (const { reason, actors: [key] = [], forMs = 0 } of waits) {
      if (key === undefined || key.endsWith(HIDDEN) || !FOLLOWED.includes(reason)) continue;
      const path = reason === 'Call' && forMs >= CYCLE_AFTER_MS ? callers : [];
      if (path.includes(key)) {
        const cycle = [...path.slice(path.indexOf(key)), key].map(describeActor).join(' -> ');
        this.cycles.push({ reason: 'Cycle', message: `actors wait for each other: ${cycle}` });
      } else if (!this.#seen.has(key) && this.#seen.size <= MAX_FOLLOWED)
        await this.#visit(key, [...path, key]);
    }
  }

  async #visit(key: string, callers: readonly string[]): Promise<void> {
    this.#seen.add(key);
    const id = idOfKey(key);
    const [reply, inspection] = await Promise.all([
      this.#client.raw.ask('get', id).catch(unless('FORBIDDEN', 'UNSUPPORTED', 'NOT_FOUND')),
      inspect(this.#client, id).catch(unless('NOT_FOUND')),
    ]);
    const object = reply?.value as KubeObject | undefined;
    const kind = object?.kind ?? pluralOf(id);
    const problems = actorProblems(
      { kind, inspection, ...(object && evidenceIn(object)) },
      this.#client.clock.now(),
    );
    for (const problem of problems) this.waits.push(findingOf(kind, id, problem));
    await this.follow(kind, id, inspection, callers);
  }
}

async function inspect({ raw }: Source, id: ActorId): Promise<ActorInspection | undefined> {
  const reply = await raw.ask('inspect', id).catch(unless('FORBIDDEN', 'UNSUPPORTED'));
  return reply?.value as ActorInspection | undefined;
}

function evidenceIn(object: KubeObject): Pick<ActorEvidence, 'stuck' | 'isPaused'> {
  const { conditions } = object.status ?? {};
  const isPaused = Array.isArray(conditions) && conditions.some((one) => one?.type === 'Paused');
  return { stuck: stuckConditionOf(object), isPaused };
}

function findingOf(kind: string, { namespace, name }: ActorId, problem: ActorProblem): ActorFinding {
  return { kind, ...(namespace && { namespace }), name, ...problem };
}

function textOf({ text, actors = [], dueMs, forMs = 0, detail }: InspectedWait, nowMs: number): string {
  const parts = [text, actors.map(describeActor).join(', ')];
  if (dueMs !== undefined) parts.push(dueMs > nowMs ? `is due in ${humanDuration(dueMs - nowMs)}` : 'is due');
  if (forMs >= 1_000) parts.push(`(for ${humanDuration(forMs)})`);
  return parts.filter(Boolean).join(' ') + (detail ? `: ${detail}` : '');
}

function describeActor(key: string): string {
  const id = idOfKey(key);
  if (key.endsWith(HIDDEN)) return `one of the ${pluralOf(id)}`;
  return `${pluralOf(id)} ${JSON.stringify(idOf({ metadata: { name: id.name } }))}`;
}

function pluralOf({ plural }: ActorId): string {
  return fromToken(plural).split('.')[0]!;
}

function unless(...codes: ErrorCode[]): (error: unknown) => undefined {
  return (error) => {
    if (!hasCode(error, ...codes)) throw error;
  };
}

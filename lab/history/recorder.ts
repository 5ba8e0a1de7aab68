// Sends the requests and opens the watches of a workload, and records the replies and events. It never retries.
import type { ObjectList } from '../../client/index.ts';
import type { Clock } from '../../messaging/ports.ts';
import { ERRORS, hasCode, type Status, TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { ApiClient } from './api-client.ts';
import type { History, Operation, Verb, Watch } from './history.ts';
import { type Request, stampedBody, versionOf } from './stamps.ts';

export type Target = Pick<Operation, 'plural' | 'name'>;

export type RequestOptions = Partial<Omit<Request, 'verb'> & Pick<Operation, 'isFinal'>>;

type Reply = Pick<Operation, 'status' | 'message' | 'objects' | 'revision' | 'deletedUid'>;

export class Recorder implements History {
  readonly operations: Operation[] = [];
  readonly watches: Watch[] = [];
  readonly #clock: Clock;
  readonly #namespace: string;
  #lastId = 0;
  #lastTick = 0;

  constructor(clock: Clock, namespace: string) {
    this.#clock = clock;
    this.#namespace = namespace;
  }

  /** Reserves the ID of a later request. */
  nextId(): number {
    return ++this.#lastId;
  }

  async request(
    client: ApiClient,
    verb: Verb,
    target: Target,
    options: RequestOptions = {},
  ): Promise<Operation> {
    const { id = this.nextId(), base, ifWriter, isFinal } = options;
    const address = { ...target, namespace: this.#namespace };
    const [start, startMs] = [++this.#lastTick, this.#clock.monotonic()];
    const reply = await client
      .request(verb, address, stampedBody({ id, verb, base, ifWriter }, address))
      .then((value) => successOf(verb, value), failureOf);
    const request = {
      id,
      client: client.name,
      verb,
      ...target,
      ifRevision: base?.revision,
      ifWriter,
      isFinal,
    };
    const operation = { ...request, startMs, start, end: ++this.#lastTick, ...reply };
    this.operations.push(operation);
    return operation;
  }

  /** `list` must have succeeded. */
  newWatch(list: Operation): Watch {
    const watch = { list, events: [], isExpired: false };
    this.watches.push(watch);
    return watch;
  }

  /** Resumes the watch, and records its events until it breaks, expires or is aborted. */
  async follow(client: ApiClient, watch: Watch, signal: AbortSignal): Promise<void> {
    const collection = { plural: watch.list.plural, namespace: this.#namespace, name: '' };
    try {
      for await (const { type, object } of client.watch(collection, String(positionOf(watch)), signal)) {
        watch.events.push({
          type,
          revision: Number(object.metadata.resourceVersion),
          object: type === 'BOOKMARK' ? undefined : versionOf(object),
          tick: ++this.#lastTick,
          atMs: this.#clock.monotonic(),
        });
      }
    } catch (error) {
      if (!(error instanceof TroupeError)) throw error;
      watch.isExpired = hasCode(error, 'GONE');
    }
  }
}

export function positionOf({ list, events }: Watch): number {
  return events.at(-1)?.revision ?? list.revision!;
}

function successOf(verb: Verb, value: unknown): Reply {
  switch (verb) {
    case 'list': {
      const { metadata, items } = value as ObjectList;
      return { status: 200, objects: items.map(versionOf), revision: Number(metadata.resourceVersion) };
    }
    case 'delete': {
      // The reply is the last state of the object, or a Status.
      const { metadata, details } = value as KubeObject & Pick<Status, 'details'>;
      return { status: 200, objects: [], deletedUid: metadata.uid ?? (details?.uid as string | undefined) };
    }
    case 'send':
      return { status: 200, objects: [] };
    default:
      return { status: 200, objects: [versionOf(value as KubeObject)] };
  }
}

function failureOf(error: unknown): Reply {
  if (!(error instanceof TroupeError)) throw error;
  return { status: ERRORS[error.code].http, message: error.message, objects: [] };
}

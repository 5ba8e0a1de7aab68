// The paths on which an operation reaches its actor. A new way to call is added here.
import { remoteActor } from '../../../browser/index.ts';
import type { Client } from '../../../client/index.ts';
import { decodeReply, encode, HEADER } from '../../../messaging/envelope.ts';
import type { Bus, Clock } from '../../../messaging/ports.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import type { Cell } from '../call-contract/matrix.ts';
import type { Input, Kinds } from './kinds.ts';

/** What the callers of one deployment use. */
export interface Callers {
  readonly kinds: Kinds;
  readonly clock: Clock;
  readonly client: Pick<Client, 'actor'>;
  /** Of a program that has no library. */
  readonly bus: Pick<Bus, 'request'>;
  /** Reaches the HTTP handler of a web tier. */
  readonly fetch: (url: string, init: RequestInit) => Promise<Response>;
  /** Ends the subscriptions. */
  readonly closed?: AbortSignal;
}

export interface Path {
  /** The callers of the call contract that use this code. */
  readonly callers: readonly Cell['caller'][];
  readonly target: 'Room' | 'Job';
  /** Its operation ends when the actor has applied it, and not with the answer. */
  readonly isOneWay?: boolean;
  /** Returns the function that starts an operation on the actor `id`. */
  open(callers: Callers, id: string): (input: Input) => Promise<unknown>;
}

const PAGES = 20;
const REPEAT_MS = 500;
/** A program without a library does not repeat a request that is lost, so its operation fails after this time. */
const REQUEST_MS = 10_000;

const nameOf = ({ operation }: Input) => operation.replace('/', '-');

let openedPages = 0;

/** Each page has a host name of its own, since the handles of one page share a stream. */
function pageOf(fetch: Callers['fetch'], plural: string, id: string) {
  return remoteActor(`http://page-${++openedPages}.localhost/actors/${plural}/${id}`, { fetch });
}

/** The pages take turns. */
function pages(
  plural: string,
  use: (page: any, input: Input, turn: number) => Promise<unknown>,
): Path['open'] {
  return ({ fetch }, id) => {
    const handles = Array.from({ length: PAGES }, () => pageOf(fetch, plural, id));
    let turn = 0;
    return (input) => use(handles[++turn % PAGES], input, turn);
  };
}

function relayed(way: 'call' | 'send'): Path['open'] {
  return ({ kinds, client }, to) =>
    (input) =>
      kinds.Relay.of(client, to)[way]({ to, input });
}

function streamed(plural: string, type: string): Path['open'] {
  return ({ bus }, id) =>
    (input) =>
      bus.request(`inputs.${plural}.${id}`, encode({ type, input }), { timeoutMs: REQUEST_MS });
}

/** An operation ends when a page has got its snapshot, or a later one. */
const followed: Path['open'] = ({ kinds, client, fetch, closed }, id) => {
  const awaited = new Map<string, () => void>();
  const { unsubscribe } = pageOf(fetch, 'rooms', id).subscribe(({ context }: any) => {
    if (!awaited.has(context?.last)) return;
    for (const [operation, resolve] of awaited) {
      awaited.delete(operation);
      resolve();
      if (operation === context.last) return;
    }
  });
  closed?.addEventListener('abort', unsubscribe);
  return (input) => {
    const seen = new Promise<void>((resolve) => awaited.set(input.operation, resolve));
    return kinds.Room.of(client, id)
      .post(input)
      .then(() => seen);
  };
};

export const authorize = ({ headers }: Request) => !headers.has('user') || { caller: headers.get('user')! };

/** Each operation is a user who opens a page, and stays. */
const joining: Path['open'] =
  ({ fetch, closed }, id) =>
  async ({ operation: user }) => {
    const page = pageOf(
      (url, init) => fetch(url, { ...init, headers: { ...init.headers, user } }),
      'rooms',
      id,
    );
    const { unsubscribe } = page.subscribe(() => {});
    closed?.addEventListener('abort', unsubscribe);
  };

export const PATHS = {
  send: {
    callers: ['own replica', 'another replica'],
    target: 'Job',
    open:
      ({ kinds, client }, id) =>
      (input) =>
        client.actor(kinds.Job, id).send({ type: 'add', input }),
  },
  'ask with until': {
    callers: ['library', 'CLI'],
    target: 'Job',
    open:
      ({ kinds, client }, id) =>
      (input) =>
        (client.actor(kinds.Job, id) as any).ask({ type: 'run', input }, { until: 'done' }),
  },
  methods: {
    callers: ['methods', 'web tier'],
    target: 'Room',
    open: ({ kinds, client }, id) => kinds.Room.of(client, id).post,
  },
  'repeated request ID': {
    callers: [],
    target: 'Job',
    open:
      ({ kinds, client, clock }, id) =>
      (input) => {
        const send = () =>
          client.actor(kinds.Job, id).send({ type: 'add', input }, { requestId: nameOf(input) });
        return new Promise((resolve, reject) => {
          const repeat = clock.after(REPEAT_MS, () => send().then(resolve, reject));
          send()
            .then(resolve, reject)
            .then(() => repeat.cancel());
        });
      },
  },
  NATS: {
    callers: ['NATS'],
    target: 'Room',
    open:
      ({ bus }, name) =>
      (input) => {
        const subject = subjectsOf('dev').api('ask', { plural: 'rooms', namespace: 'default', name });
        const options = { headers: { [HEADER.id]: nameOf(input) }, timeoutMs: REQUEST_MS };
        return bus.request(subject, encode({ type: 'post', input }), options).then(decodeReply);
      },
  },
  HTTP: {
    callers: ['HTTP', 'HTTP of a web tier'],
    target: 'Room',
    open:
      ({ fetch }, id) =>
      async (input) => {
        const response = await fetch(`http://localhost/actors/rooms/${id}/ask`, {
          method: 'POST',
          headers: { 'content-type': 'application/json', 'idempotency-key': nameOf(input) },
          body: JSON.stringify({ type: 'post', input }),
        });
        if (!response.ok) throw await response.json();
      },
  },
  remoteActor: {
    callers: ['remoteActor', 'methods of a page'],
    target: 'Room',
    open: pages('rooms', (page, input, turn) => page[turn % 3 ? 'send' : 'ask']({ type: 'post', input })),
    isOneWay: true,
  },
  'remoteActor with until': {
    callers: [],
    target: 'Job',
    open: pages('jobs', (page, input) => page.ask({ type: 'run', input }, { until: 'done' })),
  },
  'subscriber of a remoteActor': { callers: [], target: 'Room', open: followed },
  presence: { callers: [], target: 'Room', isOneWay: true, open: joining },
  askActor: {
    callers: ['askActor'],
    target: 'Job',
    open:
      ({ kinds, client }, to) =>
      async (input) => {
        const errand: any = client.actor(kinds.Errand, nameOf(input));
        const { error } = await errand.ask({ type: 'ask', to, input }, { until: 'done' });
        if (error) throw { code: error };
      },
  },
  sendTo: {
    callers: [],
    target: 'Job',
    isOneWay: true,
    open:
      ({ kinds, client }, to) =>
      (input) =>
        client.actor(kinds.Errand, to).send({ type: 'tell', to, input }),
  },
  "handler's call": { callers: ["handler's call"], target: 'Room', open: relayed('call') },
  "handler's send": { callers: ["handler's send"], target: 'Room', isOneWay: true, open: relayed('send') },
  'stream to handlers': {
    callers: ['stream'],
    target: 'Room',
    isOneWay: true,
    open: streamed('rooms', 'post'),
  },
  'stream to a machine': { callers: [], target: 'Job', isOneWay: true, open: streamed('jobs', 'run') },
  timer: {
    callers: [],
    target: 'Job',
    isOneWay: true,
    open:
      ({ kinds, client }, to) =>
      (input) =>
        client.actor(kinds.Errand, nameOf(input)).send({ type: 'wait', to, input }),
  },
} satisfies Record<string, Path>;

export type PathName = keyof typeof PATHS;

// The one stream that a page has to a handler. The first channel's request opens it, and later ones join it
// (schemas/custom/page-protocol.ts). A channel that cannot join opens a stream of its own.
import { PAGE, PATCH } from '../schemas/custom/page-protocol.ts';
import { KEEP_ALIVE_MS } from '../schemas/custom/public-snapshot.ts';
import { backOff } from './errors.ts';
import type { RemoteActorOptions } from './options.ts';

export const JSON_TYPE = 'application/json';
export const EVENTS_TYPE = 'text/event-stream';

const SILENCE_MS = 2.5 * KEEP_ALIVE_MS;
/** How long other channels wait for a request that opens the stream. */
const OPENING_MS = 5_000;
/** In a rolling update, a request to join can reach a replica that has no shared streams. */
const MAX_JOINS = 8;
const MISSED = Symbol();

export interface Endpoint {
  /** The URL of the handler. */
  readonly base: string;
  /** Requests a path below the actor's URL. */
  fetch(path: string, init: RequestInit): Promise<Response>;
}

/** The fields of a server-sent event. */
export type Message = Partial<Record<'channel' | 'event' | 'data', string>>;

interface Channel {
  readonly id: string;
  readonly endpoint: Endpoint;
  readonly path: string;
  readonly init: RequestInit & { readonly signal: AbortSignal };
  readonly onMessage: (message: Message) => void;
}

type Result = Response | typeof MISSED | undefined;

/** By handler, the stream that channels can join, or the wait for it. */
const shared = new Map<string, Stream>();
const opening = new Map<string, Promise<unknown>>();
let lastId = 0;

export function endpointOf(url: string, { fetch: given }: RemoteActorOptions): Endpoint {
  return {
    base: `${url}`.split('/').slice(0, -2).join('/'),
    fetch: async (path, init) => (given ?? fetch)(url + path, init),
  };
}

/**
 * Passes on the messages of a channel. Resolves at its end, or to the response if that is not a stream. Rejects if the
 * connection fails.
 */
export async function runChannel(
  endpoint: Endpoint,
  path: string,
  init: Channel['init'],
  onMessage: Channel['onMessage'],
): Promise<Response | undefined> {
  const { base } = endpoint;
  // Not retry(): the browser's bundle has no Clock.
  for (let joins = 0; ; await backOff(0)) {
    const until = Date.now() + OPENING_MS;
    while (!shared.has(base) && opening.has(base) && Date.now() < until) await opening.get(base);
    if (init.signal.aborted) return undefined;
    const channel = { id: `${++lastId}`, endpoint, path, init, onMessage };
    const mayJoin = joins++ < MAX_JOINS;
    const result = await ((mayJoin && shared.get(base)?.join(channel)) ||
      new Stream(base).open(channel, mayJoin));
    if (result !== MISSED) return result;
  }
}

const isStream = ({ ok, headers }: Response) => ok && headers.get('content-type')?.startsWith(EVENTS_TYPE);

function request({ id, endpoint, path, init }: Channel, signal: AbortSignal, change = ''): Promise<Response> {
  const accept = `${EVENTS_TYPE}, ${PAGE};channel=${id}${change || `, ${PATCH}`}`;
  const headers = { ...init.headers, accept, ...(change && { 'content-type': JSON_TYPE }) };
  return endpoint.fetch(path, { ...init, headers, signal });
}

/** Reads the body, so that the response outlasts its request's signal. */
async function buffered(response: Response): Promise<Response> {
  const { status, headers } = response;
  return new Response((await response.text()) || null, { status, headers });
}

class Stream {
  readonly #base: string;
  readonly #closed = new AbortController();
  readonly #channels = new Map<
    string,
    Channel & { hasStarted?: boolean; end(result?: Result | Error): void }
  >();
  #address: string | undefined;
  #silence: ReturnType<typeof setTimeout> | undefined;
  #opened = () => {};

  constructor(base: string) {
    this.#base = base;
  }

  open(channel: Channel, mayJoin: boolean): Promise<Result> {
    const base = this.#base;
    const gate = new Promise<void>((resolve) => {
      const timer = setTimeout(() => this.#opened(), OPENING_MS);
      this.#opened = () => {
        clearTimeout(timer);
        if (opening.get(base) === gate) opening.delete(base);
        resolve();
      };
    });
    opening.set(base, gate);
    const ended = this.#add(channel);
    const read = async () => {
      this.#heard();
      const response = await request(channel, this.#closed.signal);
      if (!isStream(response)) return buffered(response);
      return this.#read(response, channel.id, mayJoin);
    };
    read().then(
      (result) => this.#close(result),
      (error) => this.#close(new Error(error?.message ?? error)),
    );
    return ended;
  }

  join(channel: Channel): Promise<Result> {
    const ask = async (): Promise<Result> => {
      // An event has a time limit of its own.
      const signal = channel.init.body ? channel.init.signal : AbortSignal.timeout(SILENCE_MS);
      const response = await request(channel, signal, `;join=${this.#address}`);
      const answer = await buffered(response);
      // Middleware may refuse the Content-Type of a GET, which a request for a new stream does not have.
      if (answer.status === 400 || answer.status === 415) return MISSED;
      const { joined } = answer.status === 202 ? ((await answer.clone().json()) as { joined?: boolean }) : {};
      if (joined === undefined) return answer;
      if (joined) return undefined;
      this.#retire();
      return MISSED;
    };
    const asked = ask().catch((): Result => MISSED);
    void asked.then((result) => {
      // Messages can arrive although the response is lost, and the same request would repeat them.
      const own = this.#channels.get(channel.id);
      if (result && !own?.hasStarted) own?.end(result);
    });
    return this.#add(channel, asked);
  }

  #add(channel: Channel, joining?: Promise<unknown>): Promise<Result> {
    const { signal } = channel.init;
    return new Promise((resolve, reject) => {
      const end = (result?: Result | Error) => {
        signal.removeEventListener('abort', leave);
        this.#channels.delete(channel.id);
        if (this.#channels.size === 0) this.#close();
        if (result instanceof Error) reject(result);
        else resolve(result);
      };
      const leave = () => {
        end();
        // If the request fails, the channel ends with its lifetime.
        this.#leave(channel, joining).catch(() => {});
      };
      signal.addEventListener('abort', leave);
      this.#channels.set(channel.id, { ...channel, end });
    });
  }

  async #leave(channel: Channel, joining: Promise<unknown> | undefined): Promise<void> {
    await joining;
    if (this.#closed.signal.aborted || channel.init.body) return;
    const response = await request(channel, AbortSignal.timeout(SILENCE_MS), `;leave=${this.#address}`);
    await response.text();
  }

  /** The handler writes each field on one line. */
  async #read(response: Response, firstId: string, mayJoin: boolean): Promise<Result> {
    const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
    let rest = '';
    let isFirst = true;
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      if (this.#closed.signal.aborted) return void reader.cancel().catch(() => {});
      // Another request has been faster.
      if (mayJoin && isFirst && shared.has(this.#base)) return MISSED;
      isFirst = false;
      this.#heard();
      const texts = (rest + part.value).split('\n\n');
      rest = texts.pop()!;
      for (const text of texts)
        this.#receive(Object.fromEntries(text.split('\n').map((line) => line.split(/: (.*)/s))), firstId);
    }
  }

  #receive(message: Message, firstId: string): void {
    if (message.event === 'open') {
      this.#address = JSON.parse(message.data!);
      if (!shared.has(this.#base)) shared.set(this.#base, this);
    }
    this.#opened();
    const channel = this.#channels.get(this.#address ? message.channel! : firstId);
    if (!channel) return;
    channel.hasStarted = true;
    if (message.event === 'end') channel.end();
    else channel.onMessage(message);
  }

  #heard(): void {
    clearTimeout(this.#silence);
    this.#silence = setTimeout(() => this.#close(new Error('the server is silent')), SILENCE_MS);
  }

  /** No further channel joins. */
  #retire(): void {
    if (shared.get(this.#base) === this) shared.delete(this.#base);
  }

  #close(result?: Result | Error): void {
    clearTimeout(this.#silence);
    this.#retire();
    this.#opened();
    this.#closed.abort();
    for (const channel of this.#channels.values()) channel.end(result);
  }
}

// Records messages as they pass on the bus, and prints them as a conversation between actors.
import { decode, HEADER } from '../../messaging/envelope.ts';
import type { Message } from '../../messaging/ports.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { check, type Demo, waitFor } from './context.ts';

export interface MessageSummary {
  readonly from: string;
  readonly to: string;
  readonly description: string;
}

export interface TimedSummary extends MessageSummary {
  readonly atMs: number;
}

const MAX_LINES = 500;
const READS = ['get', 'list', 'watch', 'inspect', 'exec'];
/** Progress reports, of which a slow pull sends many. */
const PROGRESS = /^(fact: pulling|reports Pending)/;
const NOUNS: Readonly<Record<string, string>> = { endpoints: 'endpoints', persistentvolumes: 'volume' };

export class MessageLog implements Disposable {
  readonly #demo: Demo;
  readonly #lines: TimedSummary[] = [];
  readonly #stop: () => void;

  /** Starts recording the messages that `isShown` selects. */
  static async open(demo: Demo, isShown: (message: MessageSummary) => boolean): Promise<MessageLog> {
    const log = new MessageLog(demo, isShown);
    await demo.world.bus.flush();
    return log;
  }

  private constructor(demo: Demo, isShown: (message: MessageSummary) => boolean) {
    this.#demo = demo;
    const { bus, clock } = demo.world;
    const startedAt = clock.monotonic();
    const subscription = bus.subscribe(subjectsOf(demo.client.cluster).all, (message) => {
      const line = summarizeMessage(message);
      if (!line || PROGRESS.test(line.description) || !isShown(line)) return;
      if (this.#lines.length < MAX_LINES) this.#lines.push({ ...line, atMs: clock.monotonic() - startedAt });
    });
    this.#stop = () => subscription.unsubscribe();
  }

  /** Waits until messages with these descriptions have passed in this order, and prints the log up to the last. */
  async printThrough(...expected: readonly RegExp[]): Promise<void> {
    const lines = await waitFor(this.#demo, 'the messages', () => {
      let last = -1;
      for (const pattern of expected) {
        last = this.#lines.findIndex(({ description }, index) => index > last && pattern.test(description));
        check(last >= 0, `no message matches ${pattern}`);
      }
      return this.#lines.slice(0, last + 1);
    });
    for (const line of formatMessageLog(lines)) this.#demo.print(line);
  }

  [Symbol.dispose](): void {
    this.#stop();
  }
}

/**
 * Returns a subject's tokens from the family on, without the `from.<node>` prefix of a node's messages. Skips a node's
 * facts, because they are published again.
 */
function subjectTokens(subject: string): string[] {
  const [, , family, , ...rest] = subject.split('.');
  if (family === 'from') return rest[0] === 'fact' ? [] : rest;
  return subject.split('.').slice(2);
}

/** Summarizes a write, a message to an actor or a node, or a fact. Returns undefined for reads and heartbeats. */
export function summarizeMessage(message: Message): MessageSummary | undefined {
  const [family, first = '', ...rest] = subjectTokens(message.subject);
  const from = senderName(message.headers[HEADER.from]);
  switch (family) {
    case 'api':
      return READS.includes(first) ? undefined : { from, to: actorName(rest), description: first };
    case 'mail':
      return { from, to: actorName(rest), description: actorMessageText(bodyOf(message)) };
    case 'node':
      return { from, to: `node ${first}`, description: nodeRequestText(rest[0] ?? '', bodyOf(message)) };
    case 'fact':
      return { from: actorName([first, ...rest]), to: 'subscribers', description: `fact: ${rest.at(-1)}` };
    default:
      return undefined;
  }
}

/** The fields that the log shows, of the requests to nodes and the events for actors. */
interface Body {
  readonly type?: string;
  readonly pod?: Pod;
  readonly graceSeconds?: number;
  readonly status?: Pod['status'];
  readonly gone?: boolean;
}

function bodyOf(message: Message): Body {
  try {
    return (decode(message.data) ?? {}) as Body;
  } catch {
    return {};
  }
}

/** `node/n1` → `node n1`; `pods.default.web` → `pod web`. */
function senderName(from: string | undefined): string {
  if (from === undefined || from === 'client') return 'you';
  return /^\w+\./.test(from) ? actorName(from.split('.')) : from.replace('/', ' ');
}

/** Shortens the UID in the name of a volume, so that a line fits a terminal. */
function actorName([plural = '', , name = '']: readonly string[]): string {
  return `${NOUNS[plural] ?? plural.replace(/s$/, '')} ${name.replace(/^(pvc-\w{8})-.*/, '$1…')}`;
}

function nodeRequestText(verb: string, body: Body): string {
  switch (verb) {
    case 'offer':
      return 'reserve resources';
    case 'run':
      return `run: ${(body.pod?.spec?.containers ?? []).map(({ image }) => image).join(', ')}`;
    case 'stop':
      return `terminate within ${body.graceSeconds} s`;
    default:
      return verb;
  }
}

function actorMessageText(body: Body): string {
  if (body.type !== 'node.reported') return String(body.type ?? 'a message');
  const { phase, podIP, containerStatuses = [] } = body.status ?? {};
  const reasons = containerStatuses.map(({ state }) => state?.waiting?.reason).filter(Boolean);
  const details = [body.gone ? 'removed' : phase, podIP, ...reasons].filter(Boolean);
  return `reports ${details.join(', ')}`;
}

/** Formats the messages as aligned lines. Consecutive duplicates are collapsed into a count. */
export function formatMessageLog(lines: readonly TimedSummary[]): string[] {
  const widest = (pick: (line: MessageSummary) => string) =>
    Math.max(0, ...lines.map((line) => pick(line).length));
  const from = widest((line) => line.from);
  const to = widest((line) => line.to);
  const shown: string[] = [];
  let last = '';
  let times = 1;
  for (const line of lines) {
    const text = `${line.from.padEnd(from)} → ${line.to.padEnd(to)}  ${line.description}`;
    if (text === last) {
      times += 1;
      shown[shown.length - 1] = shown.at(-1)!.replace(/( \(\d+ times\))?$/, ` (${times} times)`);
      continue;
    }
    last = text;
    times = 1;
    shown.push(`  ${(line.atMs / 1_000).toFixed(2).padStart(5)} s  ${text}`);
  }
  return shown;
}

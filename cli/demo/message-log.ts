// Subscribes to all subjects of a cluster and summarizes the messages about one pod, in order: sender, receiver, time
// and a short description. It shows only real messages, and counts the unrelated ones.

import { decode, HEADER } from '../../messaging/envelope.ts';
import type { Bus, Clock, Message } from '../../messaging/ports.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import type { ObjectMeta } from '../../schemas/object.ts';
import type { PodSpec } from '../../schemas/pod/pod-spec.ts';
import type { PodStatus } from '../../schemas/pod/pod-status.ts';

export interface MessageSummary {
  readonly atMs: number;
  readonly from: string;
  readonly to: string;
  readonly description: string;
}

/** Maximum number of messages kept. */
const MAX_LINES = 500;

export interface PodMessageLogOptions {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly cluster: string;
  readonly namespace: string;
  readonly name: string;
}

export class PodMessageLog {
  readonly lines: MessageSummary[] = [];
  /** Number of messages unrelated to the pod, such as heartbeats. */
  unrelatedCount = 0;
  readonly #options: PodMessageLogOptions;
  readonly #startedMs: number;
  readonly #stop: () => void;

  constructor(options: PodMessageLogOptions) {
    this.#options = options;
    this.#startedMs = options.clock.monotonic();
    const onMessage = (message: Message) => this.#record(message);
    const subscription = options.bus.subscribe(subjectsOf(options.cluster).all, onMessage);
    this.#stop = () => subscription.unsubscribe();
  }

  close(): void {
    this.#stop();
  }

  #record(message: Message): void {
    const line = summarizeMessage(message, this.#options);
    if (!line) this.unrelatedCount += 1;
    else if (this.lines.length < MAX_LINES) {
      this.lines.push({ ...line, atMs: this.#options.clock.monotonic() - this.#startedMs });
    }
  }
}

type Pod = Pick<PodMessageLogOptions, 'namespace' | 'name'>;

/**
 * Returns a subject's tokens from the family on, without the `from.<node>` prefix of a node's messages. Skips a node's
 * facts, because they are published again.
 */
function subjectTokens(subject: string): string[] {
  const [, , family, , ...rest] = subject.split('.');
  if (family === 'from') return rest[0] === 'fact' ? [] : rest;
  return subject.split('.').slice(2);
}

/** Summarizes a message about the pod. Returns undefined for any other message. */
export function summarizeMessage(message: Message, pod: Pod): Omit<MessageSummary, 'atMs'> | undefined {
  const [family, ...rest] = subjectTokens(message.subject);
  const path = `pods.${pod.namespace}.${pod.name}`;
  const body = bodyOf(message);
  const from = senderName(message.headers[HEADER.from]);
  const isAbout = rest.join('.').includes(path);
  switch (family) {
    case 'api':
      if (!isAbout || rest[0] === 'get') return undefined;
      return { from, to: 'the API', description: `${rest[0]} ${path}` };
    case 'mail':
      return isAbout ? { from, to: `pod ${pod.name}`, description: actorMessageText(body) } : undefined;
    case 'node':
      if (nameOf(body) !== pod.name) return undefined;
      return { from, to: `node ${rest[0]}`, description: nodeRequestText(rest[1] ?? '', body) };
    case 'fact':
      return isAbout
        ? { from: `pod ${pod.name}`, to: 'subscribers', description: `fact: ${rest.at(-1)}` }
        : undefined;
    default:
      return undefined;
  }
}

/** The fields that the log shows, of the requests to nodes and the events for actors. */
interface Body {
  readonly type?: string;
  readonly name?: string;
  readonly pod?: { readonly metadata?: ObjectMeta; readonly spec?: PodSpec };
  readonly graceSeconds?: number;
  readonly status?: PodStatus;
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
  const node = /^(node|host)\/(.+)$/.exec(from);
  if (node) return `${node[1]} ${node[2]}`;
  const object = /^([a-z]+?)s\.[^.]*\.(.+)$/.exec(from);
  return object ? `${object[1]} ${object[2]}` : from === 'api' ? 'the API' : from;
}

function nameOf(body: Body): string | undefined {
  return body.name ?? body.pod?.metadata?.name;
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
  return `it is ${details.join(', ')}`;
}

/** Formats the messages as aligned lines. Consecutive duplicates are collapsed into a count. */
export function formatMessageLog(lines: readonly MessageSummary[]): string[] {
  const first = lines[0]?.atMs ?? 0;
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
    shown.push(`  ${((line.atMs - first) / 1_000).toFixed(3).padStart(7)} s  ${text}`);
  }
  return shown;
}

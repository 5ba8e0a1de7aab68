// What an isolated pod may ask the server to send. The server checks the subject of each message against the pod's
// permissions, but not its reply subject, nor a consumer's deliver subject. JetStream sends to those whatever the pod
// has stored before, so each of them must be a place where the pod's own message would do no more harm.
//
// Each character of a subject is one byte.
import { isInbox } from '../../../messaging/inboxes.ts';
import type { Operation } from '../../../messaging/nats/scanner.ts';
import { orElse } from '../../../schemas/errors.ts';
import type { TrafficRefusal } from '../../../schemas/protocols/nats-traffic.ts';

/** A server maps the prefix of its JetStream domain to `$JS.API` before it checks permissions. */
const DOMAIN = /^\$JS\.[^.]+\.API\./;
const CREATES_CONSUMER = /^\$JS\.([^.]+\.)?API\.CONSUMER\.(DURABLE\.)?CREATE\./;
/**
 * The replies to these are stored messages under their own subjects. A stream that received one would store it under
 * that subject, so a pod that may publish `orders.new` could repeat `orders.paid`. An acknowledgement can be a pull.
 */
const PULLS = /^\$JS\.(ACK|([^.]+\.)?API\.(CONSUMER\.MSG\.NEXT|DIRECT\.GET))\./;
/**
 * Subjects that are executed or stored as requests, whatever the grant says. A stored message that arrived at
 * `$JS.API.CONSUMER.CREATE` would have a deliver subject that the proxy has never seen.
 */
const RESERVED = /^(\$|troupe\.)/;
const NOT_LITERAL = /[ \t\r\n]|(^|\.)[*>]?(\.|$)/;

/** A credential's permissions. */
export interface Grant {
  /** The inbox prefix, with its dot. */
  readonly inbox: string;
  readonly publish: RegExp;
  readonly subscribe: RegExp;
  /** The credential for actors is in the cluster's account, where a pod names only its inbox. */
  readonly isInboxOnly: boolean;
}

/** The requests that the pod has received on any of its connections. */
export interface Callers {
  /** Whether a recent request had this reply subject, to which the pod may not publish. */
  hasLent(subject: string): boolean;
  /** Whether a request with this reply subject has had no reply yet. */
  isWaiting(subject: string): boolean;
}

export interface Refusal extends Pick<TrafficRefusal, 'operation' | 'subject'> {
  /** Absent for a subject outside the grant, whose error is the same as the server's. */
  readonly reason?: string;
}

/** Matches the subjects that these permissions allow. NATS allows everything if there are none. */
export function patternOf(allowed: readonly string[] = []): RegExp {
  const token = (text: string) =>
    text === '>' ? '[^]+' : text === '*' ? '(?!>$)[^.]+' : text.replace(/\W/g, '\\$&');
  const subjects = allowed.map((subject) => bytesOf(subject).split('.').map(token).join('\\.'));
  return new RegExp(subjects.length > 0 ? `^(?:${subjects.join('|')})$` : '');
}

const bytesOf = (text: string) => Buffer.from(text).toString('latin1');

/** Whether {@link refusalOf} reads the body of a message to this subject. */
export const readsBody = (subject: string): boolean => CREATES_CONSUMER.test(subject);

/** The server lets a pod reply to any request that it has received, which the proxy limits to inboxes. */
const mayAnswer = (subject: string, grant: Grant): boolean => isInbox(subject) || grant.publish.test(subject);

/** The server takes a subscription's `>` as one token, so it allows `orders.>` to a user who has `orders.*`. */
export function isWiderThanGrant(subject: string, { subscribe, isInboxOnly }: Grant): boolean {
  // An advisory has no further tokens.
  return !isInboxOnly && subject.endsWith('.>') && !subject.startsWith('$JS.') && !subscribe.test(subject);
}

/** Says why the message is refused, if it is. */
export function refusalOf(
  message: Operation,
  subject: string,
  reply: string | undefined,
  grant: Grant,
  callers: Callers,
): Refusal | undefined {
  return (
    subjectRefusal(subject, grant) ??
    (reply === undefined ? undefined : replyRefusal(subject, reply, grant, callers)) ??
    (message.headerBytes === 0 ? undefined : headerRefusal(subject, message.headers())) ??
    (readsBody(subject) ? deliverRefusal(message.body().toString(), grant, callers) : undefined)
  );
}

/**
 * Without this, a caller could have the pod's reply stored in any stream or bucket. It applies to every message:
 * the server allows a reply as soon as it has queued the request, which can be before the proxy has read it.
 */
function subjectRefusal(subject: string, grant: Grant): Refusal | undefined {
  if (grant.isInboxOnly || mayAnswer(subject, grant)) return undefined;
  if (grant.publish.test(subject.replace(DOMAIN, '$JS.API.').replace('$JS.API.$KV.', '$KV.')))
    return undefined;
  return { operation: 'publish', subject };
}

/**
 * A lent subject lets a router pass a request on. Only another client's reply or a response of the JetStream API goes
 * there, never a stored message. It counts any number of times, because a router may ask several services.
 */
function replyRefusal(subject: string, reply: string, grant: Grant, callers: Callers): Refusal | undefined {
  if (reply.startsWith(grant.inbox)) return undefined;
  const refuse = (reason: string): Refusal => ({ operation: 'reply', subject: reply, reason });
  if (PULLS.test(subject)) return refuse(`the reply subject of a pull must start with ${grant.inbox}`);
  if (isOrdinary(reply, grant) && (grant.publish.test(reply) || callers.hasLent(reply))) return undefined;
  return refuse(`the reply subject must ${ownOrGranted(grant)}, or come from a recent request`);
}

function headerRefusal(subject: string, headers: string): Refusal | undefined {
  const refuse = (name: string): Refusal => ({
    operation: 'header',
    subject: name,
    reason: `an isolated pod may not set ${name}`,
  });
  if (/Nats-Trace-Dest/i.test(headers)) return refuse('Nats-Trace-Dest');
  // JetStream takes the sender's account from this header, and nats-server 2.9 replaces only its first occurrence.
  if (subject.startsWith('$JS.') && /Nats-Request-Info/i.test(headers)) return refuse('Nats-Request-Info');
  return undefined;
}

/** A consumer outlives a request, and sends stored messages. So a lent subject does not count. */
function deliverRefusal(request: string, grant: Grant, callers: Callers): Refusal | undefined {
  const targets = orElse(undefined, () => deliverSubjectsIn(request));
  if (!targets) return { operation: 'deliver', subject: '', reason: 'the request is not valid JSON' };
  const isAllowed = (target: string) => {
    // A pod may subscribe only to its own inbox, and to those of its ServiceAccount's other pods.
    if (target.startsWith(grant.inbox) || (isInbox(target) && grant.subscribe.test(target)))
      return !NOT_LITERAL.test(target);
    // A pod that serves requests may publish to every inbox, but only so that it can reply.
    const isStranger = /^_(INBOX|R_)\./.test(target) && !callers.isWaiting(target);
    return isOrdinary(target, grant) && grant.publish.test(target) && !isStranger;
  };
  const subject = targets.map(bytesOf).find((target) => !isAllowed(target));
  if (subject === undefined) return undefined;
  return { operation: 'deliver', subject, reason: `the deliver_subject must ${ownOrGranted(grant)}` };
}

const isOrdinary = (subject: string, { isInboxOnly }: Grant) =>
  !isInboxOnly && !RESERVED.test(subject) && !NOT_LITERAL.test(subject);

const ownOrGranted = ({ inbox }: Grant) => `start with ${inbox} or be in nats.troupe.dev/publish`;

/** The server reads field names in any case, and merges repeated ones, so this reads the text and not its value. */
export function deliverSubjectsIn(text: string): string[] {
  // In valid JSON, quotes pair up as the pattern expects.
  JSON.parse(text);
  const found: string[] = [];
  for (const [, name, value] of text.matchAll(/("(?:[^"\\]|\\.)*")(?:\s*:\s*("(?:[^"\\]|\\.)+"))?/g))
    if (value && JSON.parse(name!).toUpperCase() === 'DELIVER_SUBJECT') found.push(JSON.parse(value));
  return found;
}

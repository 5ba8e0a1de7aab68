// What an isolated pod may ask the server to send. The server checks the subject of each message against the pod's
// permissions. So if every other subject that the message names is in the pod's inbox, the pod reaches only its grant.

import type { FramedMessage } from '../../../messaging/nats/frames.ts';
import { orElse } from '../../../schemas/errors.ts';

/** A server maps the prefix of its JetStream domain to `$JS.API` before it checks permissions. */
const CREATES_CONSUMER = /^\$JS\.([^.]+\.)?API\.CONSUMER\.(DURABLE\.)?CREATE\./;

/** Says why the message is refused, if it is. `inbox` is the pod's inbox prefix. */
export function refusalOf(
  { subject, reply, headers, body }: FramedMessage,
  inbox: string,
): string | undefined {
  const isOwn = (target: string) => target.startsWith(`${inbox}.`) && !/[ \t\r\n]/.test(target);
  if (reply !== undefined && !isOwn(reply))
    return `the reply subject of an isolated pod must start with ${inbox}.`;
  if (/Nats-Trace-Dest/i.test(headers)) return 'an isolated pod may not set Nats-Trace-Dest';
  // JetStream takes the sender's account from this header, and nats-server 2.9 replaces only its first occurrence.
  if (subject.startsWith('$JS.') && /Nats-Request-Info/i.test(headers))
    return 'an isolated pod may not set Nats-Request-Info';
  if (!CREATES_CONSUMER.test(subject)) return undefined;
  const targets = orElse(undefined, () => deliverSubjectsIn(body.toString()));
  if (!targets) return 'the request is not valid JSON';
  return targets.every(isOwn)
    ? undefined
    : `the deliver_subject of an isolated pod must start with ${inbox}.`;
}

/** The server reads field names in any case, and merges repeated ones, so this reads the text and not its value. */
function deliverSubjectsIn(text: string): string[] {
  // In valid JSON, quotes pair up as the pattern expects.
  JSON.parse(text);
  const found: string[] = [];
  for (const [, name, value] of text.matchAll(/("(?:[^"\\]|\\.)*")(?:\s*:\s*("(?:[^"\\]|\\.)+"))?/g))
    if (value && JSON.parse(name!).toUpperCase() === 'DELIVER_SUBJECT') found.push(JSON.parse(value));
  return found;
}

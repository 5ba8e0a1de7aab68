// Questions that every server of a cluster answers for itself.
import { decode } from '../envelope.ts';
import type { Link } from './link.ts';
import { addressesOf, type NatsOptions } from './options.ts';

/** `host:port` of the servers that were given and of those that they know of. */
export function placesOf({ connection }: Link, options: NatsOptions): string[] {
  const all = [...addressesOf(options), ...(connection.info?.connect_urls ?? [])];
  return [...new Set(all.map((url) => url.replace(/^\w+:\/\//, '')))];
}

/** Hands each answer to `take`, until that says that there are enough, nobody answers, or the time is over. */
export async function askEach(
  link: Link,
  question: { readonly subject: string; readonly body: string | Uint8Array; readonly withinMs: number },
  take: (answer: unknown) => boolean,
): Promise<void> {
  const { subject, body, withinMs } = question;
  const enough = new AbortController();
  const inbox = link.newInbox();
  const subscription = link.connection.subscribe(inbox, {
    callback: (error, message) => {
      if (error || message.data.length === 0 || take(decode(message.data))) enough.abort();
    },
  });
  link.connection.publish(subject, body, { reply: inbox });
  await link.clock.sleep(withinMs, enough.signal);
  subscription.unsubscribe();
}

// Scatter-gather requests, to which every server of a NATS cluster replies separately.
import { decode } from '../envelope.ts';
import type { Link } from './link.ts';
import { addressesOf, type NatsOptions } from './options.ts';

/** The `host:port` of the configured servers and of the servers that they advertise. */
export function knownServerAddresses({ connection }: Link, options: NatsOptions): string[] {
  const all = [...addressesOf(options), ...(connection.info?.connect_urls ?? [])];
  return [...new Set(all.map((url) => url.replace(/^\w+:\/\//, '')))];
}

/** Passes each reply to `onReply` until it returns true, there are no responders, or the timeout expires. */
export async function requestFromAll(
  link: Link,
  request: { readonly subject: string; readonly body: string | Uint8Array; readonly withinMs: number },
  onReply: (reply: unknown) => boolean,
): Promise<void> {
  const { subject, body, withinMs } = request;
  const enough = new AbortController();
  const inbox = link.newInbox();
  const subscription = link.connection.subscribe(inbox, {
    callback: (error, message) => {
      if (error || message.data.length === 0 || onReply(decode(message.data))) enough.abort();
    },
  });
  link.connection.publish(subject, body, { reply: inbox });
  await link.clock.sleep(withinMs, enough.signal);
  subscription.unsubscribe();
}

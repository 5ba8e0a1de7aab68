// A host's connection to the application account, over which it takes the requests of a service and sends them again.
import type { MsgHdrs } from '@nats-io/transport-node';
import type { ApplicationLink, TakenRequest } from '../application-account.ts';
import { safeReplySubject } from '../checks.ts';
import { isImportedReply } from '../inboxes.ts';
import { NatsBus } from './bus.ts';
import { openLink } from './open-link.ts';
import type { NatsOptions } from './options.ts';
import { type Callback, subscribeAlone } from './subscription-pool.ts';
import { fromWire, headerBytesOf } from './wire.ts';

/** Errors: those of `connectNats`. */
export async function openApplicationLink(options: NatsOptions): Promise<ApplicationLink> {
  const link = await openLink(options);
  const publish = ({ subject, reply, data, headerBytes }: Omit<TakenRequest, 'headers'>) => {
    const headers = headerBytes && ({ encode: () => headerBytes } as unknown as MsgHdrs);
    link.connection.publish(subject, data, { reply, headers });
  };
  let returnPrefix: string | undefined;
  /** A subject of this connection whose messages it passes on to `reply`. */
  const returning = (reply: string) => {
    if (!returnPrefix) {
      const prefix = `${link.newInbox()}.`;
      const callback: Callback = (error, message) => {
        const subject = error ? '' : message.subject.slice(prefix.length);
        if (isImportedReply(subject))
          publish({ subject, reply: undefined, data: message.data, headerBytes: headerBytesOf(message) });
      };
      subscribeAlone(link, { subject: `${prefix}>`, callback });
      returnPrefix = prefix;
    }
    return returnPrefix + reply;
  };
  return {
    bus: new NatsBus(link),
    take({ subject, queue }, onRequest) {
      const callback: Callback = (error, message) => {
        if (error)
          return link.trace.log('error', 'NATS closed a subscription', { subject, error: error.message });
        // The copies do not keep the socket's whole buffer.
        const headerBytes = headerBytesOf(message);
        onRequest({
          subject: message.subject,
          reply: safeReplySubject(message.reply),
          data: new Uint8Array(message.data),
          headers: fromWire(message),
          headerBytes: headerBytes && new Uint8Array(headerBytes),
        });
      };
      return subscribeAlone(link, { subject, queue, callback });
    },
    republish(request) {
      const { reply } = request;
      publish(isImportedReply(reply) ? { ...request, reply: returning(reply!) } : request);
    },
  };
}

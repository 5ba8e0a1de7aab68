// COMPAT(0.5.0): its hosts do not subscribe to the verbs that 0.6 added, so NATS reports no responders, as it does
// while a cluster is down.

import type { Message } from '../messaging/ports.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';

export const NEWER_VERBS = new Set(['erase', 'retry', 'cancel', 'failures']);

/**
 * Returns a `send` that fails with `UNSUPPORTED` if it has no responders, although a host has answered `sendGet` since
 * its last attempt. A host that starts between an attempt and that answer gets the next attempt.
 */
export function refusingOlderHosts(
  verb: string,
  send: (timeoutMs: number, waitMs: number) => Promise<Message>,
  sendGet: () => Promise<Message>,
): typeof send {
  let hasHost = false;
  return (timeoutMs, waitMs) =>
    send(timeoutMs, waitMs).catch(async (error: unknown) => {
      const isUnserved = hasCode(error, 'UNAVAILABLE') && error.details.noResponders === true;
      if (isUnserved && hasHost) {
        const text = `${verb} needs Troupe 0.6, and every host or replica runs an earlier release: upgrade them first`;
        throw new TroupeError('UNSUPPORTED', text, { cause: error });
      }
      hasHost = isUnserved && (await sendGet().catch(() => undefined)) !== undefined;
      throw error;
    });
}

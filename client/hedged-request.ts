// Hedged requests: sends a request again while the first copy is still pending, and takes the first reply. NATS keeps
// routing requests to a stalled host while its connection seems open, and the next copy may reach another host.
import type { Clock, Timer } from '../messaging/ports.ts';
import { CLIENT_LIMITS } from './limits.ts';

export interface HedgeOptions {
  readonly clock: Clock;
  readonly timeoutMs: number;
  /** The delay before the second copy. It is multiplied by `hedgeGrowth` for each further copy. */
  readonly hedgeMs: number;
}

/** `send` sends one copy. Rejects when every copy in flight has failed, with the first failure. */
export function hedgedRequest<T>(send: (timeoutMs: number) => Promise<T>, options: HedgeOptions): Promise<T> {
  const { clock } = options;
  const endsAt = clock.monotonic() + options.timeoutMs;
  return new Promise((resolve, reject) => {
    let inFlight = 0;
    let failure: unknown;
    let next: Timer | undefined;
    const sendCopy = (hedgeMs: number) => {
      const timeoutMs = endsAt - clock.monotonic();
      const sendNext = () => sendCopy(CLIENT_LIMITS.hedgeGrowth * hedgeMs);
      inFlight += 1;
      next = timeoutMs > hedgeMs ? clock.after(hedgeMs, sendNext) : undefined;
      send(timeoutMs).then(
        (reply) => {
          next?.cancel();
          resolve(reply);
        },
        (error: unknown) => {
          inFlight -= 1;
          failure ??= error;
          if (inFlight > 0) return;
          next?.cancel();
          reject(failure);
        },
      );
    };
    sendCopy(options.hedgeMs);
  });
}

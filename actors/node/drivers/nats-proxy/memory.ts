// In-memory PodRequests adapter, in which a function plays the pods. A NATS request reaches it with the method `NATS`
// and the subject as its path.
import type { Clock } from '../../../../messaging/ports.ts';
import { late, tooLarge, unreachable } from '../../ports/pod-request-errors.ts';
import type { PodAnswer, PodRequest, PodRequests } from '../../ports/pod-requests.ts';

type Scripted = (PodAnswer & { readonly takesMs?: number }) | undefined;

/** Returns a pod's response, which is sent after `takesMs`. Undefined refuses the connection. */
export type PodScript = (asked: PodRequest) => Scripted | Promise<Scripted>;

export function memoryRequests(clock: Clock, script: PodScript): PodRequests {
  const request = async (asked: PodRequest): Promise<PodAnswer> => {
    const answer = await script(asked);
    if (!answer) throw unreachable(asked, 'ECONNREFUSED');
    const { takesMs = 0, ...given } = answer;
    if (takesMs > 0) await clock.sleep(Math.min(takesMs, asked.timeoutMs));
    if (takesMs >= asked.timeoutMs) throw late(asked);
    if (given.body.length > asked.mostBytes) throw tooLarge(asked);
    return given;
  };
  return {
    request,
    ask: ({ subject, ...asked }) => request({ ...asked, method: 'NATS', path: subject }),
  };
}

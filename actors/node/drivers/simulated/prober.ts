// The simulated Prober adapter. The script of a container's image decides the response, and a container without a
// script passes every probe. It passes the same conformance spec as the real adapter.

import type { Clock } from '../../../../messaging/ports.ts';
import { dialFailure, GRPC_FAILURES, HTTP_TIMEOUT, httpFailure } from '../../ports/probe-errors.ts';
import {
  type GrpcQuestion,
  type HttpQuestion,
  LONGEST_BODY_BYTES,
  MOST_REDIRECTIONS,
  type Place,
  type Prober,
} from '../../ports/prober.ts';
import type { SimulatedContainer } from './runtime-container.ts';
import type { SimulatedAnswer, SimulatedQuestion } from './runtime-images.ts';

/** Returns the running containers at an address. */
export type Listeners = (host: string) => readonly SimulatedContainer[];

/** A response, `late` for a timeout, or undefined for a refused connection. */
type Reached = SimulatedAnswer | 'late' | undefined;

export function simulatedProber(clock: Clock, listeners: Listeners): Prober {
  const reach = async ({ host, timeoutMs }: Place, question: SimulatedQuestion): Promise<Reached> => {
    const answer = answerOf(listeners(host), question);
    const takesMs = answer?.takesMs ?? 0;
    if (takesMs > 0) await clock.sleep(Math.min(takesMs, timeoutMs));
    return takesMs >= timeoutMs ? 'late' : answer;
  };
  return {
    async http(question) {
      let now = question;
      for (let hops = 0; ; hops += 1) {
        const { port, path, scheme, headers } = now;
        const answer = await reach(now, { way: 'http', port, path, scheme, headers });
        if (answer === 'late') return { failure: httpFailure(now, HTTP_TIMEOUT) };
        if (!answer) return { failure: httpFailure(now, dialFailure(now, 'ECONNREFUSED', '')) };
        const { status = 200, body = '', location } = answer;
        if (location === undefined) return { status, body: body.slice(0, LONGEST_BODY_BYTES) };
        if (hops >= MOST_REDIRECTIONS) return { failure: httpFailure(now, 'stopped after 10 redirects') };
        now = { ...now, path: location } satisfies HttpQuestion;
      }
    },
    async tcp(place) {
      const answer = await reach(place, { way: 'tcp', port: place.port });
      if (answer === 'late') return { failure: dialFailure(place, 'ETIMEDOUT', '') };
      return answer ? undefined : { failure: dialFailure(place, 'ECONNREFUSED', '') };
    },
    async grpc(question: GrpcQuestion) {
      const { port, service } = question;
      const answer = await reach(question, { way: 'grpc', port, service });
      if (answer === 'late') return { failure: GRPC_FAILURES.late(question) };
      if (!answer) {
        const why = dialFailure(question, 'ECONNREFUSED', '');
        return { failure: GRPC_FAILURES.unreachable(question, why) };
      }
      return { serving: answer.serving ?? 'SERVING' };
    },
  };
}

/** Returns the response of the first container that listens on the port. */
function answerOf(
  containers: readonly SimulatedContainer[],
  question: SimulatedQuestion,
): SimulatedAnswer | undefined {
  for (const { birth } of containers) {
    const answer = birth.run.serve ? birth.run.serve(question) : {};
    if (answer) return answer;
  }
  return undefined;
}

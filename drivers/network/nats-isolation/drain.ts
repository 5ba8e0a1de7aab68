// Lets a pod finish its requests before its connections close, or before its containers get SIGTERM.
import type { Clock } from '../../../messaging/ports.ts';
import type { PodDrain } from '../../../schemas/protocols/nats-traffic.ts';
import type { Connection } from './connection.ts';
import type { Requests } from './requests.ts';
import { moment } from './tally.ts';

const CHECK_MS = 10;

/** Ends the queue subscriptions of one pod's connections, and resolves when the server has the replies that it owes. */
export async function drain(
  connections: readonly Connection[],
  requests: Requests,
  { withinMs, keepsQueues }: PodDrain,
  clock: Clock,
): Promise<void> {
  const left = keepsQueues ? [] : connections.filter((one) => one.leaveQueues());
  if (left.length === 0 && !requests.owes(moment())) return;
  let isOverdue = false;
  const finish = async () => {
    // The server may have sent further requests before it read the UNSUB.
    await Promise.all(left.map((one) => one.flush()));
    // Requests to other subscriptions keep arriving, so later ones do not count.
    const { monotonicMs } = moment();
    while (!isOverdue && connections.some((one) => one.isOpen) && requests.owes(moment(), monotonicMs))
      await clock.sleep(CHECK_MS);
    // A reply counts from its first line, and its payload may still be under way.
    await Promise.all(connections.map((one) => one.flush()));
  };
  const finished = new AbortController();
  await Promise.race([finish(), clock.sleep(withinMs, finished.signal)]);
  isOverdue = true;
  finished.abort();
}

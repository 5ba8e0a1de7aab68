// Starts and stops the hosts of a replica's kinds together, so that the waits of one kind overlap with the others'.
import type { World } from '../../messaging/ports.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import type { ActorDefinition, Host } from '../resources/index.ts';

const IDLE_CHECK_MS = 20;

interface Kinds {
  readonly world: World;
  readonly cluster: string;
  readonly definitions: readonly ActorDefinition[];
}

/** Like `Promise.all`, but a failure waits for the others, so that nothing still runs when the caller cleans up. */
export async function allFinished(work: readonly Promise<unknown>[]): Promise<void> {
  for (const result of await Promise.allSettled(work)) if (result.status === 'rejected') throw result.reason;
}

/**
 * Answers the pings of every kind, once `ready` has settled, until the returned function is called. One kind's actors
 * can run before another's host has started, or after it has stopped. Their requests must then wait, because a machine
 * would store `NO_HOST` as the result of its work.
 */
export function answerPingsOf(
  { world, cluster, definitions }: Kinds,
  ready: Promise<void> = Promise.resolve(),
): () => void {
  const { hosted } = subjectsOf(cluster);
  const pings = definitions.map(({ kind }) =>
    world.bus.subscribe(hosted(kind.plural).ping, (message) => {
      const answer = () => message.respond(new Uint8Array());
      // The connection may have closed meanwhile.
      ready.then(answer, answer).catch(() => {});
    }),
  );
  return () => {
    for (const ping of pings) ping.unsubscribe();
  };
}

/** Waits for the running promises, handlers and effects of all kinds. Their shards are served meanwhile. */
export async function drain(
  { clock, trace, bus }: World,
  hosts: readonly Host[],
  withinMs: number,
): Promise<void> {
  const until = clock.monotonic() + withinMs;
  for (const host of hosts) host.startDrain(withinMs);
  for (let busyUntil: number | undefined; hosts.length > 0 && bus.status !== 'closed'; ) {
    const now = clock.monotonic();
    const running = hosts.reduce((sum, { departures }) => sum + departures.countUndrained(), 0);
    // A commit in flight, such as that of a result, can start more work.
    if (running > 0 || busyUntil === undefined) busyUntil = now + hosts[0]!.limits.releaseMs;
    if (running === 0 && (now >= Math.min(busyUntil, until) || !hosts.some(isBusy))) return;
    if (now >= until) return trace.log('warn', 'the drain ends with work that has not finished', { running });
    await clock.sleep(IDLE_CHECK_MS);
  }
}

function isBusy({ catalog }: Host): boolean {
  return [...catalog.all].some(({ idle }) => !idle);
}

/**
 * Hands over the actors of all kinds. Running work can need another kind, so a kind that no other replica would take
 * over first keeps serving until the replica is idle, for at most half the time of a handover.
 */
export function handOver(kinds: Kinds, hosts: readonly Host[]): Promise<void> {
  const canCallEachOther = hosts.length > 1 && kinds.world.bus.status !== 'closed';
  if (!canCallEachOther) return allFinished(hosts.map((host) => host.stop()));
  let idle: Promise<void> | undefined;
  const stop = async (host: Host) => {
    if (!host.hasPeers) {
      idle ??= untilIdle(hosts);
      await idle;
    }
    await host.stop();
  };
  const stopAnswering = answerPingsOf(kinds);
  return allFinished(hosts.map(stop)).finally(stopAnswering);
}

async function untilIdle(hosts: readonly Host[]): Promise<void> {
  const { world, limits } = hosts[0]!;
  const until = world.clock.monotonic() + limits.releaseMs / 2;
  while (hosts.some(isBusy) && world.clock.monotonic() < until) await world.clock.sleep(IDLE_CHECK_MS);
}

// Runs the subscriptions of a user's kind. Each has one reader, in the replica that owns the shard of its key.
import type { Consumers } from '../../../messaging/jetstream.ts';
import { staleStampRevision } from '../../../messaging/outcome.ts';
import type { Timer } from '../../../messaging/ports.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { Runtime } from '../../runtime/index.ts';
import type { DurableDefinition } from '../definition/definition.ts';
import { consumerOf, type StreamSubscription } from '../definition/subscription.ts';
import { passOnEvent, releasesIn } from '../releases/kind-releases.ts';
import { STREAMS } from '../xstate/handlers.ts';
import { handoverTo, type SubscribingKind } from './handover.ts';
import { Reader } from './reader.ts';
import { serveRerouting } from './rerouting.ts';

const OWNERSHIP_CHECK_MS = 500;
const FIRST_RETRY_MS = 50;
const MAX_RETRY_MS = 5_000;

/**
 * Creates the consumers, so that a mistake fails the start of the service. An outage does not, since readers retry.
 * Errors: `NOT_FOUND`, `FORBIDDEN`, `INVALID`, `SETUP`.
 */
export async function checkSubscriptions(
  consumers: Consumers,
  { cluster, bucket, view }: Pick<SubscribingKind, 'cluster' | 'bucket'> & Pick<Runtime, 'view'>,
  { kind, subscribes = [] }: DurableDefinition,
): Promise<void> {
  // A limited credential cannot read the positions of a kind that is not registered yet.
  const hasRun = releasesIn(view, { kind }).checked !== undefined;
  for (const subscription of subscribes) {
    const options = consumerOf(cluster, kind, subscription);
    try {
      if (hasRun) await handoverTo({ cluster, bucket, consumers, kind, subscribes }, subscription);
      await consumers.position(await consumers.open(options));
      await consumers.read(options.stream, options.subject, Number.MAX_SAFE_INTEGER);
    } catch (cause) {
      if (!(cause instanceof TroupeError)) throw cause;
      if (cause.code === 'UNAVAILABLE' || cause.code === 'TIMEOUT') continue;
      const advice = cause.code === 'NOT_FOUND' ? '; create it first' : '';
      const text = `${kind.kind} cannot subscribe to ${options.subject}: ${cause.message}${advice}`;
      throw new TroupeError(cause.code, text, { cause });
    }
  }
}

/** For each running subscription of a connection, a test of whether it is behind its consumer. */
const lagTests = new WeakMap<Consumers, Set<() => boolean>>();

/** True while a reader on this connection may have messages to apply that its consumer counts as acknowledged. */
export function isCatchingUp(consumers: Consumers): boolean {
  return [...(lagTests.get(consumers) ?? [])].some((isBehind) => isBehind());
}

/** They run until the host stops. */
export function startSubscriptions(host: Runtime, consumers: Consumers, definition: DurableDefinition): void {
  serveRerouting(host, consumers, definition);
  for (const subscription of definition.subscribes ?? [])
    void subscribe(host, consumers, definition, subscription);
}

async function subscribe(
  host: Runtime,
  consumers: Consumers,
  definition: DurableDefinition,
  subscription: StreamSubscription,
): Promise<void> {
  const { world, stopped } = host;
  const { clock, trace } = world;
  const { kind, subscribes = [] } = definition;
  const subscribing = { cluster: host.cluster, bucket: host.bucket, consumers, kind, subscribes };
  const options = consumerOf(host.cluster, kind, subscription);
  const { key, stream } = options;
  const actor = { plural: kind.plural, namespace: '', name: key };
  const isOwner = () => !stopped.aborted && host.accepts(actor);
  const beforeDrop = () => passOnEvent(host, definition, { actor, type: STREAMS, canWait: true });
  let [failures, revision] = [0, 0];
  let reader: Reader | undefined;
  const isBehind = () => isOwner() && !reader?.hasCaughtUp;
  lagTests.set(consumers, (lagTests.get(consumers) ?? new Set()).add(isBehind));
  stopped.addEventListener('abort', () => lagTests.get(consumers)!.delete(isBehind));
  // Not retry(): it runs until the host stops, and the progress of a reader resets the back-off.
  while (!stopped.aborted) {
    if (!isOwner()) {
      await clock.sleep(OWNERSHIP_CHECK_MS, stopped);
      continue;
    }
    let timer: Timer | undefined;
    const stop = () => reader?.stop(new TroupeError('UNAVAILABLE', 'the subscription has moved'));
    const checkOwnership = () => {
      if (isOwner()) timer = clock.after(OWNERSHIP_CHECK_MS, checkOwnership);
      else stop();
    };
    stopped.addEventListener('abort', stop);
    // The store may have gone back, and with it the position.
    const listeners = [host.view.onGap((isReload) => isReload && stop()), host.view.onEpoch(stop)];
    try {
      const handover = await handoverTo(subscribing, subscription);
      reader = new Reader(host, consumers, {
        ...(await consumers.open(options)),
        key,
        kind,
        subscription,
        handover,
        release: definition.announced().id,
        beforeDrop,
      });
      checkOwnership();
      await reader.run(revision);
    } catch (error) {
      revision = staleStampRevision(error) ?? 0;
      const isTransient = hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'GONE');
      failures = isTransient && reader?.hasProgressed ? 0 : failures + 1;
      const level = !isTransient ? 'error' : failures > 1 ? 'warn' : 'debug';
      const fields = { kind: kind.kind, stream, message: String(error) };
      if (isOwner()) trace.log(level, 'failed to read a stream', fields);
    } finally {
      stop();
      reader = undefined;
      timer?.cancel();
      stopped.removeEventListener('abort', stop);
      for (const remove of listeners) remove();
    }
    await clock.sleep(backOff(failures, FIRST_RETRY_MS, MAX_RETRY_MS), stopped);
  }
}

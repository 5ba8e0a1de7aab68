// The two ways to get an app: as a replica, which runs actors, or as a web tier, which does not.
import { withinAccount } from '../../messaging/account-needs.ts';
import { jetStreamOf } from '../../messaging/jetstream.ts';
import { detached } from '../../messaging/system/detached.ts';
import { programPackage } from '../../messaging/system/program-package.ts';
import { checkArgument, refuse } from '../../schemas/options.ts';
import { createStreams } from '../cluster-streams.ts';
import type { App } from './app.ts';
import { reloadApp } from './hot-reload.ts';
import { openApp, type StartTier } from './open-app.ts';
import {
  CONNECT_APP_OPTIONS,
  type ConnectAppOptions,
  checkedServeOptions,
  drainMsOf,
  isDurable,
  limitsOf,
  type ServeOptions,
} from './options.ts';
import { Replica, type ReplicaOptions } from './replica.ts';
import { WebTier } from './web-tier.ts';

/**
 * Runs the actors of these kinds in this process. Replicas of the program share them, and need only a NATS server with
 * JetStream, which the option `directory` starts for them. Resolves when this replica has joined them.
 * It hands its share over on SIGTERM and on `close`.
 *
 * Errors: `BAD_REQUEST` for an invalid or unknown option; `UNAVAILABLE` if no server answers; `UNAUTHORIZED`;
 * `CONFLICT` when a kind belongs to another service; `INVALID` when stored actors need an upgrade that a kind lacks;
 * `SETUP` when a kind needs a cluster, or `directory` cannot be used.
 *
 * @example
 * ```ts
 * await using app = await serve({ nats: 'nats://localhost:4222', kinds: [Booking] });
 * await app.actor(Booking, 'b1').ask({ type: 'pay' }, { until: 'paid' });
 * ```
 */
export async function serve(options: ServeOptions): Promise<App> {
  const checked = checkedServeOptions(options);
  return open('serve', checked, (given) => {
    const start = () => startReplica(checked, given);
    return checked.nats === undefined ? start() : withinAccount(given.world, { ...checked, ...given }, start);
  });
}

/**
 * Reaches the actors that replicas of `serve` run, and runs none in this process. Starting and stopping it moves no
 * actor. It resolves when NATS is connected, also if no replica is running.
 *
 * Errors: `BAD_REQUEST` for an invalid or unknown option; `UNAVAILABLE` if no server answers; `UNAUTHORIZED`.
 *
 * @example
 * ```ts
 * const app = await connectApp({ nats: 'nats://localhost:4222', kinds: [Booking] });
 * export const GET = app.handler({
 *   authorize(request, { id, event }) {
 *     const caller = userOf(request);
 *     if (!caller || id !== caller) return false;
 *     return (!event || event.type === 'pay') && { caller };
 *   },
 * });
 * ```
 */
export async function connectApp(options: ConnectAppOptions): Promise<App> {
  checkArgument(CONNECT_APP_OPTIONS, options, 'options');
  if (!isDurable(options)) refuse('options.nats', 'is required, unless directory is set');
  if (options.nats === 'memory') refuse('options.nats', 'cannot be "memory", which no replica could reach');
  return open('connectApp', checkedServeOptions(options), async (given) => new WebTier(given));
}

function open(caller: string, options: ServeOptions, start: StartTier): Promise<App> {
  return detached(() => (options.hotReload ? reloadApp(caller, options, start) : openApp(options, start)));
}

async function startReplica(options: ServeOptions, given: ReplicaOptions): Promise<Replica> {
  const { streams, replicas, historyRetention, factRetention } = options;
  const { store, trace } = given.world;
  const isStoreExternal = isDurable(options);
  if (!isStoreExternal && factRetention) trace.log('warn', 'factRetention has no effect in memory');
  if (streams) await createStreams(jetStreamOf(store), streams, replicas);
  const onNats = isStoreExternal && { replicas, factRetention };
  return Replica.start({
    ...given,
    ...onNats,
    isStoreExternal,
    historyRetention,
    world: { ...given.world, onError: options.onError },
    drainMs: drainMsOf(isStoreExternal ? options.drain : (options.drain ?? 0)),
    service: options.service ?? programPackage(),
    hotReload: options.hotReload,
    limits: limitsOf(options),
  });
}

// What stands behind an app: a replica, which runs actors, or a web tier, which only reaches them.
import { succeedsWithin } from '../../actors/runtime/index.ts';
import type { World } from '../../messaging/ports.ts';
import { render } from '../../messaging/telemetry/exposition.ts';
import { type Family, single } from '../../messaging/telemetry/metrics.ts';
import type { RecordSource } from '../http/records.ts';

const CONFIRM_MS = 2_000;

export interface Tier {
  /** The store and the view that it uses now. */
  readonly source: RecordSource;
  /** True if requests are still answered after `stop`. */
  readonly isReplaceable: boolean;
  /** Why it has stopped for good, although nobody has asked it to. */
  readonly failure: string | undefined;
  /** Resolves when `source` can be read. */
  opened(): Promise<void>;
  /** Rejects with the reason why it cannot serve now. */
  confirm(): Promise<void>;
  /** The faults of the store that it has seen. */
  warnings?(): Promise<string[]>;
  families(): Promise<Family[]>;
  stop(): Promise<void>;
}

export interface Health {
  /** False if only a restart helps. An outage of NATS leaves it true. */
  readonly live: boolean;
  /** True if the app can serve requests now. */
  readonly ready: boolean;
  /** Why it is not ready. */
  readonly reason?: string;
  /** Faults of the store: it puts writes at risk, keeps failing them, or has lost some. Absent if there are none. */
  readonly warnings?: readonly string[];
}

export async function healthOf(tier: Tier, { bus, clock }: World, isStopping: boolean): Promise<Health> {
  const failure = bus.status === 'closed' ? 'the connection is closed' : tier.failure;
  if (failure) return { live: false, ready: false, reason: failure };
  const notReady = (reason: string) => ({ live: true, ready: false, reason });
  if (isStopping) return notReady('the app is stopping');
  if (bus.status !== 'connected') return notReady('not connected to NATS');
  const confirmed = tier.confirm().then(
    () => ({ live: true, ready: true }),
    (error: Error) => notReady(error.message),
  );
  if (await succeedsWithin(clock, CONFIRM_MS, confirmed)) return confirmed;
  return notReady(`NATS did not answer within ${CONFIRM_MS / 1_000} s`);
}

export async function withWarnings(
  check: Promise<Health>,
  ...sources: (Promise<readonly string[]> | readonly string[] | undefined)[]
): Promise<Health> {
  const [health, ...found] = await Promise.all([check, ...sources]);
  const warnings = found.flatMap((one) => one ?? []);
  return warnings.length > 0 ? { ...health, warnings } : health;
}

export async function metricsOf(
  sources: readonly Pick<Tier, 'families'>[],
  health: Promise<Health>,
): Promise<string> {
  const [{ ready }, ...families] = await Promise.all([health, ...sources.map((one) => one.families())]);
  return render([
    single('gauge', 'ready', 'Whether the app can serve requests.', ready ? 1 : 0),
    ...families.flat(),
  ]);
}

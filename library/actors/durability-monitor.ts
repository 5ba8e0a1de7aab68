// Keeps an app's copy of the durability report that `troupe doctor` prints, and logs its changes. The report covers
// only the buckets that the app has opened, so it needs no further permission.
import { succeedsWithin } from '../../actors/runtime/index.ts';
import type { Durability, World } from '../../messaging/ports.ts';
import { keepRunning } from '../../messaging/retry.ts';

const INTERVAL_MS = 15_000;
/** The followers of a new stream or a new leader report within this time. */
const SETTLE_MS = 2_000;
const FIRST_REPORT_MS = 1_500;

type Ports = Pick<World, 'store' | 'clock' | 'trace'>;

export class DurabilityMonitor {
  readonly #ports: Ports;
  readonly #stopping = new AbortController();
  #report: Durability | undefined;
  #firstCheck: Promise<void> | undefined;

  constructor(ports: Ports) {
    this.#ports = ports;
    const { clock, trace } = ports;
    // An outage makes the app unready, which reports it.
    const onError = (error: unknown) => trace.log('debug', 'cannot check the durability of NATS', { error });
    void keepRunning({ clock, delayMs: INTERVAL_MS, onError }, this.#stopping.signal, () => {
      const check = this.#check();
      this.#firstCheck ??= check;
      return check;
    });
  }

  /** The warnings of the last report, without those that a healthy NATS has too. It sends no request. */
  async warnings(): Promise<string[]> {
    if (!this.#report) await succeedsWithin(this.#ports.clock, FIRST_REPORT_MS, this.#firstCheck!);
    return faultsIn(this.#report);
  }

  stop(): void {
    this.#stopping.abort();
  }

  async #check(): Promise<void> {
    const { store, clock } = this.#ports;
    const { signal } = this.#stopping;
    let report = await store.durability();
    if (report.away.some((server) => !this.#report?.away.includes(server))) {
      await clock.sleep(SETTLE_MS, signal);
      if (!signal.aborted) report = await store.durability();
    }
    // Without a connection, no server is known.
    if (signal.aborted || report.servers.length === 0) return;
    this.#logChanges(report);
    this.#report = report;
  }

  #logChanges({ warnings, cures, notices }: Durability): void {
    const { trace } = this.#ports;
    for (const warning of warnings.filter((one) => !this.#report?.warnings.includes(one))) {
      const notice = notices?.[warning];
      const isUrgent = !notice || (notice === 'unreplicated' && process.env.NODE_ENV === 'production');
      trace.log(isUrgent ? 'warn' : 'info', warning, { fix: cures?.[warning] });
    }
    for (const warning of faultsIn(this.#report).filter((one) => !warnings.includes(one)))
      trace.log('info', 'a warning about NATS no longer applies', { warning });
  }
}

function faultsIn(report: Durability | undefined): string[] {
  return report?.warnings.filter((warning) => !report.notices?.[warning]) ?? [];
}

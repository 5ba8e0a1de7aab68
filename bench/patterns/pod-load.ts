// Pods that call a service in other pods at a steady rate, with the default options of nats.js and without retries.
import { mkdtempSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { poll } from '../../messaging/retry.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { accountOf, deploymentOf, type Program, patternsCommand } from './pods.ts';
import { longestWaitMs, type Operation, Records } from './records.ts';

/** An outage has ended when every request of this time has had its reply. */
const CALM_MS = 3_000;
const LIMIT_MS = 120_000;

export const SERVICE: Program = {
  name: 'service',
  command: patternsCommand('serve', 'request'),
  grant: { subscribe: 'ask.request' },
  replicas: 1,
};

export const callerOf = (intervalMs: number): Program => ({
  name: 'caller',
  command: patternsCommand('call', `request=${intervalMs}`),
  grant: { publish: 'ask.request' },
  replicas: 1,
});

export interface Losses {
  readonly sent: number;
  /** The requests that got an error, or no reply within 10 s. */
  readonly lost: readonly Operation[];
  /** The longest time for which a caller had no reply. */
  readonly waitMs: number;
}

export class PodLoad implements Disposable {
  readonly records = new Records(mkdtempSync('/tmp/troupe-records-'));
  /** The callers whose machine is off. Their requests do not count. */
  readonly ended = new Set<string>();

  /** The objects of one caller and one replica of the service, each on its node. */
  pair(callerNode: string, serviceNode = callerNode): object[] {
    const caller = callerOf(50);
    const { directory } = this.records;
    return [
      accountOf(SERVICE),
      accountOf(caller),
      deploymentOf(SERVICE, directory, { nodeName: serviceNode }),
      deploymentOf(caller, directory, { nodeName: callerNode }),
    ];
  }

  /** Resolves when no request has failed for {@link CALM_MS}. */
  async untilCalm(): Promise<void> {
    await this.#until('requests succeed', async () => {
      const since = Date.now();
      await sleep(CALM_MS);
      const operations = await this.#ended(since, Date.now());
      const callers = new Set(operations.map(({ caller }) => caller));
      const isSilent = this.#operations(since - CALM_MS, since).some(({ caller }) => !callers.has(caller));
      return callers.size > 0 && !isSilent && operations.every(({ error }) => error === undefined);
    });
  }

  /** Counts the requests from `since` until the pods are calm again. */
  async lossesSince(since: number): Promise<Losses> {
    await this.untilCalm();
    const operations = await this.#ended(since, Date.now());
    const lost = operations.filter(({ error }) => error !== undefined);
    return { sent: operations.length, lost, waitMs: longestWaitMs(operations) };
  }

  #operations(since: number, until: number): Operation[] {
    return this.records.operations(since, until).filter(({ caller }) => !this.ended.has(caller));
  }

  /** Waits for the end of each request of this time. A caller that gives up its connection leaves some open. */
  async #ended(since: number, until: number): Promise<Operation[]> {
    const haveEnded = () => this.#operations(since, until).every(({ endedAt }) => endedAt !== undefined);
    await poll({ clock: systemClock(), delayMs: 500, withinMs: 12_000 }, undefined, haveEnded);
    return this.#operations(since, until).map((one) => (one.endedAt ? one : { ...one, error: 'no end' }));
  }

  async #until(what: string, isDone: () => Promise<boolean>): Promise<void> {
    if (await poll({ clock: systemClock(), delayMs: 100, withinMs: LIMIT_MS }, undefined, isDone)) return;
    throw new Error(`not within ${LIMIT_MS} ms: ${what}`);
  }

  [Symbol.dispose](): void {
    if (process.env.KEEP) console.error(`the records of the pods are in ${this.records.directory}`);
    else rmSync(this.records.directory, { recursive: true, force: true });
  }
}

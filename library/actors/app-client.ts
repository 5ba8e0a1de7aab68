// The client behind an app's handles. In virtual time its waits move time, and the requests of its dashboard must not.
import type { Client, ClientOptions } from '../../client/index.ts';
import type { Clock } from '../../messaging/ports.ts';
import { DashboardClient } from '../dashboard-client.ts';

export class AppClient extends DashboardClient {
  override readonly clock: Clock;
  readonly #reader: Client | undefined;

  constructor(options: ClientOptions, waitClock: Clock, dashboardReader: Client | undefined) {
    super(options);
    this.clock = waitClock;
    this.#reader = dashboardReader;
  }

  protected override async dashboardReader(): Promise<Client> {
    return this.#reader ?? this;
  }

  override async close(): Promise<void> {
    await super.close();
    await this.#reader?.close();
  }
}

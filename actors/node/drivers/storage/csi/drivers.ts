// Discovers the CSI drivers on this machine by scanning the registration directory every second. Each socket is
// registered as the kubelet does it, and its driver is available until the socket is removed.
import { mkdir, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { sharedEnding } from '../../../../../messaging/ending.ts';
import type { Clock, Trace } from '../../../../../messaging/ports.ts';
import { unknownDriver } from '../../../ports/storage-rules.ts';
import { ATTACHES, CONTROLLER, type CsiDriver, controlledBy, isBound, registrationOf } from './driver.ts';

const LOOK_MS = 1_000;
/** Scans to skip before retrying a socket that failed to register. */
const REST_LOOKS = 10;

interface Found {
  /** Identifies the socket file. It changes when the driver restarts. */
  readonly mark: string;
  readonly driver: CsiDriver | undefined;
  readonly restLooks: number;
}

export interface CsiDriversOptions {
  readonly directory: string;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly onChange: () => void;
}

export class CsiDrivers {
  private readonly options: CsiDriversOptions;
  private readonly ending = sharedEnding();
  private found: ReadonlyMap<string, Found> = new Map();

  constructor(options: CsiDriversOptions) {
    this.options = options;
  }

  /** Resolves after the first scan. */
  async open(): Promise<void> {
    await mkdir(this.options.directory, { recursive: true, mode: 0o750 });
    await this.look();
    void this.follow();
  }

  /** The names of the drivers that can provision volumes here. */
  get names(): string[] {
    const makers = [...this.drivers()].filter(({ can }) => can.has(CONTROLLER));
    return makers.map(({ name }) => name).sort();
  }

  /** The merged topology labels of all drivers. */
  get topology(): Readonly<Record<string, string>> {
    return Object.assign({}, ...[...this.drivers()].map(({ topology }) => topology?.segments));
  }

  /** The topology keys of each driver with topology constraints. */
  get topologyKeys(): Readonly<Record<string, readonly string[]>> {
    const bound = [...this.drivers()].filter(isBound);
    return Object.fromEntries(
      bound.map(({ name, topology }) => [name, Object.keys(topology?.segments ?? {}).sort()]),
    );
  }

  get volumeLimits(): Readonly<Record<string, number>> {
    const limited = [...this.drivers()].filter(({ maxVolumes }) => maxVolumes > 0);
    return Object.fromEntries(limited.map(({ name, maxVolumes }) => [name, maxVolumes]));
  }

  /** Errors: VolumeProblem with the kubelet's message. */
  named(name: string): CsiDriver {
    for (const driver of this.drivers()) if (driver.name === name) return driver;
    throw unknownDriver(name);
  }

  /** Returns this node's ID for a driver that attaches volumes. Errors: VolumeProblem with the kubelet's message. */
  machineFor(name: string): string | undefined {
    const { can, nodeId } = this.named(name);
    return can.has(ATTACHES) ? nodeId : undefined;
  }

  close(): void {
    this.ending.abort();
    for (const { driver } of this.found.values()) driver?.close();
  }

  private facts(): string {
    return JSON.stringify([this.names, this.topology, this.topologyKeys, this.volumeLimits]);
  }

  /** Yields the drivers with a node service, each combined with its separate controller if it has one. */
  private *drivers(): Iterable<CsiDriver> {
    const all = [...this.found.values()].flatMap(({ driver }) => driver ?? []);
    for (const driver of all.filter(({ nodeId }) => nodeId !== undefined)) {
      const isItsController = ({ name, can }: CsiDriver) => name === driver.name && can.has(CONTROLLER);
      const beside = driver.lacksController ? all.find(isItsController) : undefined;
      yield beside ? controlledBy(driver, beside) : driver;
    }
  }

  private async follow(): Promise<void> {
    const { clock, trace } = this.options;
    const { signal } = this.ending;
    while (!signal.aborted) {
      await clock.sleep(LOOK_MS, signal);
      if (signal.aborted) return;
      await this.look().catch((error: unknown) =>
        trace.log('warn', 'failed to discover CSI drivers', { error: String(error) }),
      );
    }
  }

  private async look(): Promise<void> {
    const { directory, onChange } = this.options;
    const before = this.facts();
    const names = await readdir(directory);
    const found = await Promise.all(names.map(async (name) => [name, await this.lookAt(name)] as const));
    for (const [name, { driver }] of this.found) {
      if (!found.some(([same, now]) => same === name && now?.driver === driver)) driver?.close();
    }
    this.found = new Map(found.filter((one): one is [string, Found] => one[1] !== undefined));
    if (this.facts() !== before) onChange();
  }

  /** Returns undefined if the file is not a socket. */
  private async lookAt(name: string): Promise<Found | undefined> {
    const { directory, clock, trace } = this.options;
    const path = join(directory, name);
    const status = await stat(path).catch(() => undefined);
    if (!status?.isSocket()) return undefined;
    const mark = `${status.ino} ${status.ctimeMs}`;
    const known = this.found.get(name);
    const isSame = known?.mark === mark;
    if (isSame && known.driver) return known;
    if (isSame && known.restLooks > 0) return { ...known, restLooks: known.restLooks - 1 };
    const driver = await registrationOf(path, clock).catch((error: unknown) => {
      trace.log('warn', 'failed to register a CSI driver', { socket: path, error: String(error) });
      return undefined;
    });
    return { mark, driver, restLooks: REST_LOOKS };
  }
}

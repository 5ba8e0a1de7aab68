// The CSI drivers of this machine: whoever has a socket in the registration directory is asked who it is, as kubelet
// does it, and is there for as long as its socket is. Looks at names in one directory, every second.
import { mkdir, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { sharedEnding } from '../../../../../messaging/ending.ts';
import type { Clock, Trace } from '../../../../../messaging/ports.ts';
import { unknownDriver } from '../../../ports/storage-rules.ts';
import { ATTACHES, CONTROLLER, type CsiDriver, controlledBy, isBound, registrationOf } from './driver.ts';

const LOOK_MS = 1_000;
/** A socket that does not answer is asked again so many looks later. */
const REST_LOOKS = 10;

interface Found {
  /** Changes when the driver comes anew. */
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

  /** Resolves when those that are there have said who they are. */
  async open(): Promise<void> {
    await mkdir(this.options.directory, { recursive: true, mode: 0o750 });
    await this.look();
    void this.follow();
  }

  /** Of those that can be asked for volumes here. */
  get names(): string[] {
    const makers = [...this.drivers()].filter(({ can }) => can.has(CONTROLLER));
    return makers.map(({ name }) => name).sort();
  }

  /** Where the machine is, in the words of all of them. */
  get topology(): Readonly<Record<string, string>> {
    return Object.assign({}, ...[...this.drivers()].map(({ topology }) => topology?.segments));
  }

  /** Of those whose volumes cannot be used everywhere. */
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

  /** Errors: VolumeProblem in kubelet's words. */
  named(name: string): CsiDriver {
    for (const driver of this.drivers()) if (driver.name === name) return driver;
    throw unknownDriver(name);
  }

  /** What a driver that attaches volumes calls this machine. Errors: VolumeProblem in kubelet's words. */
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

  /** Those that mount volumes here, each with its controller where that is. */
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

  /** Undefined for what is no socket. */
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

// Collects the sockets and files that the program uses besides the test's proxies. No comparison sees their content.
import { openTargets, type Target } from './real/descriptors.ts';
import { Trace } from './real/trace.ts';
import type { NatsRun } from './run.ts';

const MAX_TARGETS = 1_000;
const MAX_LISTED = 5;
const NATS_PORT = 4222;
/** Resolvers ask port 53, and connect to the others to sort addresses. */
const RESOLVER_PORTS = [0, 9, 53, 65_535];
/** What runtimes, package managers and the C library use for themselves. */
const HOUSEKEEPING = [
  /^\/(dev\/(?!shm\/)|proc\/|sys\/|memfd:|(var\/)?run\/(nscd|systemd)\/)/,
  /\/(\.npm|_logs|_cacache|__pycache__|node-compile-cache|go-build\d*|go\/telemetry|hsperfdata_[^/]*|tsx-\d+)(\/|$)/,
  /\/(_update-notifier-last-checked$|\.cache\/(deno|uv|yarn)\/|clr-debug-pipe-|dotnet-diagnostic-)/,
];

/** Such as `socket 127.0.0.1:5432, file {dir}/shop.db`. Empty if there are none. */
export function summaryOf(targets: ReadonlyMap<string, Target>): string {
  const all = [...targets.values()];
  return (['socket', 'file'] as const)
    .flatMap((sort) => {
      const labels = all.flatMap((one) => (one.sort === sort ? `${sort} ${one.name}` : [])).sort();
      const more = labels.length - MAX_LISTED;
      return [...labels.slice(0, MAX_LISTED), ...(more > 0 ? [`${more} more`] : [])];
    })
    .join(', ');
}

export const unseenText = (summary: string): string =>
  `the test did not see what the program does with ${summary}; compare that with a dump command, or name it in ignore`;

export class Outside {
  readonly trace: Trace | undefined;
  readonly targets: Map<string, Target>;
  readonly #run: NatsRun;
  /** Keeps the ports of an instance that a deploy has replaced. */
  readonly #ownPorts = new Set(RESOLVER_PORTS);

  constructor(run: NatsRun, isTraced: boolean) {
    this.#run = run;
    this.targets = run.mode.fault ? run.scope.targetsAfterFaults : new Map();
    this.trace = isTraced ? new Trace(`${run.server.stateDirectory}.trace`, run.settings.cwd) : undefined;
  }

  async look(): Promise<void> {
    const { instances, scope, server, ports } = this.#run;
    for (const port of ports) this.#ownPorts.add(port);
    const targets =
      this.trace?.read() ?? openTargets(instances.flatMap(({ process }) => process?.members ?? []));
    for await (const { sort, name: given, port = -1 } of targets) {
      if (this.#ownPorts.has(port) || HOUSEKEEPING.some((one) => one.test(given))) continue;
      if (port === NATS_PORT) scope.fixedAddress = given;
      const name = scope.values.mask(
        given.replace(server.stateDirectory, '{dir}').replace(/-(journal|wal|shm)$/, ''),
      );
      if (this.targets.size < MAX_TARGETS && !scope.isTargetIgnored(name))
        this.targets.set(name, { sort, name });
    }
  }
}

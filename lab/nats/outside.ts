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

export class Outside {
  readonly trace: Trace | undefined;
  readonly #run: NatsRun;
  readonly #targets = new Map<string, Target>();

  constructor(run: NatsRun, isTraced: boolean) {
    this.#run = run;
    this.trace = isTraced ? new Trace(`${run.server.stateDirectory}.trace`, run.settings.cwd) : undefined;
  }

  /** Such as `socket 127.0.0.1:5432, file {dir}/shop.db`. Empty if there are none. */
  get summary(): string {
    const all = [...this.#targets.values()];
    return (['socket', 'file'] as const)
      .flatMap((sort) => {
        const labels = all.flatMap((one) => (one.sort === sort ? `${sort} ${one.name}` : [])).sort();
        const more = labels.length - MAX_LISTED;
        return [...labels.slice(0, MAX_LISTED), ...(more > 0 ? [`${more} more`] : [])];
      })
      .join(', ');
  }

  async look(): Promise<void> {
    const { instances, scope, server, ports } = this.#run;
    const targets =
      this.trace?.read() ?? openTargets(instances.flatMap(({ process }) => process?.members ?? []));
    for await (const { sort, name: given, port = -1 } of targets) {
      if ([...ports, ...RESOLVER_PORTS].includes(port) || HOUSEKEEPING.some((one) => one.test(given)))
        continue;
      if (port === NATS_PORT) scope.fixedAddress = given;
      const name = scope.values.mask(
        given.replace(server.stateDirectory, '{dir}').replace(/-(journal|wal|shm)$/, ''),
      );
      if (this.#targets.size < MAX_TARGETS && !scope.isTargetIgnored(name))
        this.#targets.set(name, { sort, name });
    }
  }
}

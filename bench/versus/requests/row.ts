// A row of `versus-api`, and what it gets to prepare its operation on one side.
import { Api, type Endpoint, type Headers } from '../api.ts';
import type { Load } from '../load.ts';
import type { Side } from '../side.ts';

export type Operation = () => Promise<unknown>;

export interface Row {
  readonly name: string;
  /** The operations of one turn. */
  readonly count: number;
  /** Default: 1. */
  readonly inFlight?: number;
  /** Not measured. It also checks that the operation gives the right result. */
  prepare(scope: Scope): Promise<Operation>;
}

/** As client-go does. A measured response is not decompressed, so that this process leaves the cores to the sides. */
const GZIP = { 'accept-encoding': 'gzip' };
let names = 0;

export function uniqueName(): string {
  return `o${names++}`;
}

/** One side, and a namespace that only this row uses. */
export class Scope {
  readonly api: Api;
  readonly endpoint: Endpoint;
  readonly namespace: string;
  readonly #cleanups: (() => unknown)[] = [];

  static async open(side: Side, load: Load): Promise<Scope> {
    return new Scope(side, (await load.namespace()).split('/').at(-1)!);
  }

  private constructor({ api, endpoint }: Side, namespace: string) {
    this.api = api;
    this.endpoint = endpoint;
    this.namespace = namespace;
  }

  /** The path of a collection in the namespace. */
  path(plural: string, group?: string): string {
    return `${group ? `/apis/${group}` : '/api'}/v1/namespaces/${this.namespace}/${plural}`;
  }

  /** Sends a request as the administrator, and resolves to the decoded response. */
  async json<T>(method: string, path: string, body?: object, headers?: Headers): Promise<T> {
    return JSON.parse(String(await this.api.send(method, path, body, headers))) as T;
  }

  /** An operation of one request. `body` is called each time. */
  request(method: string, path: string, body?: () => object, headers?: Headers, api = this.api): Operation {
    return () => api.send(method, path, body?.(), { ...GZIP, ...headers });
  }

  /** A client without a certificate. */
  anonymousApi(): Api {
    const api = new Api({ port: this.endpoint.port, ca: this.endpoint.ca });
    this.defer(() => api.close());
    return api;
  }

  /** Runs `cleanup` after the row's last turn. */
  defer(cleanup: () => unknown): void {
    this.#cleanups.push(cleanup);
  }

  async close(): Promise<void> {
    for (const cleanup of this.#cleanups) await cleanup();
  }
}

/** For what several rows need: `make` runs once on each side. */
export function oncePerSide<T>(make: (scope: Scope) => Promise<T>): (scope: Scope) => Promise<T> {
  const made = new Map<Api, Promise<T>>();
  return (scope) => {
    if (!made.has(scope.api)) made.set(scope.api, make(scope));
    return made.get(scope.api)!;
  };
}

export function expectEqual(what: string, actual: unknown, expected: unknown): void {
  if (actual !== expected) throw new Error(`${what}: expected ${expected}, got ${actual}`);
}

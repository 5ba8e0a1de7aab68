// The options of `app.handler()`, with their defaults and validation.
import { asDurable } from '../../actors/machines/index.ts';
import type { ActorDefinition, DurableKind } from '../../actors/resources/index.ts';
import { labelErrors } from '../../schemas/names.ts';
import {
  checkArgument,
  fields,
  integer,
  mandatory,
  must,
  ofType,
  type Rule,
  refuse,
} from '../../schemas/options.ts';

/** An event as the caller sent it. Only its `type` has been checked. */
export interface UncheckedEvent {
  readonly type: string;
  readonly [field: string]: unknown;
}

/** What a request wants to do. `kind` is a name such as `Booking`. An ask is a `send`, and a stream is a `read`. */
export type Access = {
  readonly kind: string;
  /** Never set: a stream starts with the current snapshot, whatever its `Last-Event-ID` is. */
  readonly lastEventId?: undefined;
} & (
  | { readonly action: 'read'; readonly id: string; readonly event?: undefined }
  | { readonly action: 'send'; readonly id: string; readonly event: UncheckedEvent }
  | { readonly action: 'describe'; readonly id?: undefined; readonly event?: undefined }
);

type Verdict = boolean | { readonly caller: string } | Response | undefined;

export interface HandlerOptions {
  /**
   * Decides each request before it reaches an actor. Return `true` to allow it, or `{ caller }` with a name such
   * as a user's ID. The actor gets that name, and the request's idempotency key is private to it. A `Response`, such as
   * a 401, is sent as it is, and any other result gives 403.
   */
  readonly authorize: (request: Request, access: Access) => Verdict | Promise<Verdict>;
  /** Every route starts with this path, so set it to the one at which callers reach the handler. Default: `/actors`. */
  readonly basePath?: string;
  /** Callers can reach only these kinds. Default: all kinds of the app. */
  readonly kinds?: readonly ActorDefinition[];
  /**
   * Callers reach the actors of this namespace, and cannot choose another. Default: `default`, or the namespace of the
   * pod's identity.
   */
  readonly namespace?: string;
  /**
   * No response shows the name or message of an exception, which can contain private data. If false, a caller can ask
   * for those of the handler or mutation that it calls. Default: true.
   */
  readonly hideExceptions?: boolean;
  /** These limits bound the memory that callers can take. One that you omit keeps its default. */
  readonly limits?: Partial<HandlerLimits>;
}

export interface HandlerLimits {
  /** A request with a larger body gets 413. Default: 65,536. */
  readonly bodyBytes: number;
  /**
   * While this many authorized requests are in progress, a further one gets 429. Open streams do not count.
   * Default: 1,000.
   */
  readonly requests: number;
  /**
   * Each follower counts once for each actor or log that it follows. Beyond this number, it gets 429. Default: 2,000.
   */
  readonly streams: number;
  /** A stream ends after this long, so that its client is authorized again. Default: 300,000. */
  readonly streamMs: number;
}

const LIMITS: HandlerLimits = { bodyBytes: 65_536, requests: 1_000, streams: 2_000, streamMs: 300_000 };

export type Settings = Required<Omit<HandlerOptions, 'kinds' | 'limits'>> & {
  readonly kinds: readonly DurableKind[];
  readonly limits: HandlerLimits;
};

export function isBasePath(path: unknown): boolean {
  return typeof path === 'string' && /^\/[\w.~/-]*$/.test(path);
}

export function handlerOptions(served: readonly ActorDefinition[]): Rule {
  const positive = integer(1);
  return fields<HandlerOptions>({
    authorize: mandatory(ofType('function')),
    basePath: must('a path such as /actors', isBasePath),
    kinds: must(
      'an array of kinds that were passed to serve',
      (kinds) => Array.isArray(kinds) && kinds.every((kind) => served.includes(kind)),
    ),
    namespace: must(
      'the name of a namespace',
      (name) => typeof name === 'string' && !labelErrors(name).length,
    ),
    hideExceptions: ofType('boolean'),
    limits: fields<HandlerLimits>({
      bodyBytes: positive,
      requests: positive,
      streams: positive,
      streamMs: positive,
    }),
  });
}

/** Errors: `BAD_REQUEST`, which names the option. */
export function settingsOf(
  options: HandlerOptions,
  served: readonly ActorDefinition[],
  ownNamespace = 'default',
): Settings {
  checkArgument(handlerOptions(served), options ?? {}, 'options');
  const { authorize, basePath = '/actors', namespace = ownNamespace, hideExceptions = true } = options;
  const kinds = (options.kinds ?? served).map(asDurable);
  for (const names of [kinds.map(pluralOf), kinds.map(({ kind }) => kind.kind)]) {
    const twice = names.find((name, index) => names.indexOf(name) !== index);
    if (twice) refuse('options.kinds', `two kinds are named "${twice}": give each a handler of its own`);
  }
  const given = Object.entries(options.limits ?? {}).filter(([, limit]) => limit !== undefined);
  const limits = { ...LIMITS, ...Object.fromEntries(given) };
  return { authorize, basePath: basePath.replace(/\/+$/, ''), kinds, namespace, hideExceptions, limits };
}

/** The plural in URLs, which has no group. */
export function pluralOf({ kind }: ActorDefinition): string {
  return kind.resource ?? kind.plural;
}

// Converts the flags of `troupe logs` to the client's log options, with kubectl's error messages.
import type { Client } from '../../client/index.ts';
import { parseTimestamp } from '../../schemas/time.ts';
import { UsageError } from '../errors.ts';
import { parseDuration } from '../print/time.ts';
import type { WaitFlags } from '../services/pods.ts';
import type { Session } from '../session.ts';

export interface LogsFlags extends WaitFlags {
  readonly follow?: boolean;
  readonly previous?: boolean;
  readonly deleted?: boolean;
  readonly tail?: string;
  readonly since?: string;
  readonly sinceTime?: string;
  readonly timestamps?: boolean;
  readonly container?: string;
  readonly limitBytes?: string;
  readonly allContainers?: boolean;
  readonly prefix?: boolean;
  readonly selector?: string;
  readonly maxLogRequests?: string;
  readonly ignoreErrors?: boolean;
}

export interface LogTarget {
  /** Undefined if a selector is used. */
  readonly name?: string;
  /** The kind of the named workload or Service. Undefined if the name is a pod's. */
  readonly kind?: { readonly kind: string; readonly plural: string };
  readonly container?: string;
}

export interface LogRequest {
  readonly session: Session;
  readonly client: Client;
  readonly target: LogTarget;
  readonly flags: LogsFlags;
}

/** The default of `--tail` when pods are chosen by a selector. */
const SELECTOR_TAIL = 10;

export interface LogReadOptions {
  readonly follow: boolean | undefined;
  readonly previous: boolean | undefined;
  readonly timestamps: boolean | undefined;
  readonly sinceTime: string | undefined;
  readonly sinceSeconds: number | undefined;
  readonly tailLines: number | undefined;
  readonly limitBytes: number | undefined;
}

export function parseLogOptions(flags: LogsFlags): LogReadOptions {
  const { follow, previous, timestamps, since, sinceTime } = flags;
  if (since !== undefined && sinceTime !== undefined) {
    throw new UsageError('at most one of `sinceTime` or `sinceSeconds` may be specified');
  }
  const sinceMs = since === undefined ? undefined : parseDuration(since);
  if (since !== undefined && sinceMs === undefined) {
    throw new UsageError(
      `invalid argument "${since}" for "--since" flag: invalid duration "${since}"`,
      'logs',
    );
  }
  if (sinceTime !== undefined && parseTimestamp(sinceTime) === undefined) {
    throw new UsageError(
      `invalid argument "${sinceTime}" for "--since-time" flag: not an RFC 3339 time`,
      'logs',
    );
  }
  return {
    follow,
    previous,
    timestamps,
    sinceTime,
    sinceSeconds: sinceMs === undefined ? undefined : Math.ceil(sinceMs / 1_000),
    tailLines: parseTail(flags),
    limitBytes:
      flags.limitBytes === undefined ? undefined : parseIntegerAtLeast('--limit-bytes', flags.limitBytes, 1),
  };
}

function parseTail({ tail, selector }: LogsFlags): number | undefined {
  if (tail === undefined) return selector === undefined ? undefined : SELECTOR_TAIL;
  const lines = parseIntegerAtLeast('--tail', tail, -1);
  return lines < 0 ? undefined : lines;
}

/** Parses an integer that is at least `min`. */
export function parseIntegerAtLeast(flag: string, text: string, min: number): number {
  const value = Number(text);
  if (Number.isInteger(value) && value >= min) return value;
  throw new UsageError(`${flag} must be greater than or equal to ${min}: "${text}"`, 'logs');
}

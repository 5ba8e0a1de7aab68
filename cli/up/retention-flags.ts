// The flags that limit the history of the object store and the stream of facts.
import type { Command } from 'commander';
import { checkedRetention, MIN_RETENTION, type Retention } from '../../actors/runtime/index.ts';
import { bytesOf, parseQuantity } from '../../schemas/quantity.ts';
import { UsageError } from '../errors.ts';
import { parseDuration } from '../print/time.ts';

export interface RetentionFlags {
  readonly historyRetention?: string;
  readonly factRetention?: string;
  readonly historyMaxBytes?: string;
}

export function declareRetention(on: Command): Command {
  return on
    .option('--history-retention <duration>', 'how long old versions of objects are kept (new clusters: 1h)')
    .option('--history-max-bytes <quantity>', 'total size of old versions to keep (default: 256Mi)')
    .option('--fact-retention <duration>', 'store facts in a JetStream stream for this long; 0 turns it off');
}

/** Undefined if the flag is not given. Errors: a UsageError. */
export function parseFactRetention(
  { factRetention: age }: RetentionFlags,
  command: string,
): Retention | false | undefined {
  if (age === undefined) return undefined;
  const maxAgeMs = parseDuration(age) ?? -1;
  if (maxAgeMs === 0) return false;
  if (maxAgeMs >= MIN_RETENTION.maxAgeMs) return { maxAgeMs };
  throw new UsageError(
    `invalid argument "${age}" for "--fact-retention" flag: must be 0 or at least 30s`,
    command,
  );
}

/** Undefined if neither flag is given. Errors: a UsageError. */
export function parseHistoryRetention(flags: RetentionFlags, command: string): Retention | undefined {
  const { historyRetention: age, historyMaxBytes: size } = flags;
  const invalid = (flag: string, value: string, expected: string) =>
    new UsageError(`invalid argument "${value}" for "${flag}" flag: must be ${expected}`, command);
  const maxAgeMs = age === undefined ? undefined : parseDuration(age);
  if (age !== undefined && (maxAgeMs ?? 0) < MIN_RETENTION.maxAgeMs)
    throw invalid('--history-retention', age, 'a duration of at least 30s, such as 10m or 168h');
  const maxBytes = size !== undefined && parseQuantity(size).ok ? bytesOf(size) : undefined;
  if (size !== undefined && (maxBytes ?? 0) < MIN_RETENTION.maxBytes)
    throw invalid('--history-max-bytes', size, 'a quantity of at least 1Mi');
  return checkedRetention({ maxAgeMs, maxBytes });
}

// The `requestIds` option of a user's kind.

import { daysAdvice, parseDuration } from '../../../schemas/time.ts';
import { DEFAULT_KEY_RETENTION, type KeyRetention, OUTCOME_WINDOW_MS } from '../../runtime/index.ts';

export interface RequestIdOptions {
  /**
   * An actor remembers each ID for this long. Pass milliseconds or a text such as `72h`, of at least two minutes.
   * Default: 24 hours.
   */
  readonly retention?: number | string;
  /**
   * When one actor's IDs reach this size, it answers new IDs with 429 rather than forget one early. Their replies can
   * take as much again. The range is 16 KiB to 64 MiB. Default: 32 MiB.
   */
  readonly maxBytes?: number;
  /**
   * A repeat of a call that has thrown runs again, as a webhook needs. A handler keeps its key, and repeats none of its
   * calls. If false, the repeat gets the same exception. Default: true.
   */
  readonly rerunFailed?: boolean;
}

/** An actor reads all of its pages before it accepts an ID, which must take less time than a request may. */
export const ALLOWED_BYTES = { min: 16 * 1024, max: 64 * 2 ** 20 };

export function keyRetentionOf(given: RequestIdOptions = {}, refuse: (text: string) => Error): KeyRetention {
  const { retention = DEFAULT_KEY_RETENTION.retentionMs, maxBytes = DEFAULT_KEY_RETENTION.maxBytes } = given;
  const retentionMs = typeof retention === 'string' ? parseDuration(retention) : retention;
  if (retentionMs === undefined || !Number.isFinite(retentionMs) || retentionMs < OUTCOME_WINDOW_MS)
    throw refuse(
      `requestIds.retention must be a duration of at least "2m" in h, m or s, such as "24h", not "${retention}"` +
        daysAdvice(retention),
    );
  const { min, max } = ALLOWED_BYTES;
  if (!Number.isInteger(maxBytes) || maxBytes < min || maxBytes > max)
    throw refuse(`requestIds.maxBytes must be a whole number from ${min} to ${max}`);
  return { retentionMs, maxBytes, rerunFailed: given.rerunFailed ?? true };
}

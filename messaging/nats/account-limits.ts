// Adapts the configuration of a new stream to the limits of the account or server, after JetStream has rejected it,
// and refuses an existing stream whose own limits would lose entries.
import { TroupeError } from '../../schemas/errors.ts';
import { type Placement, quotaOf } from './account-quota.ts';
import { isRefusal, isWindowTooLong, JS_ERROR } from './jetstream-errors.ts';
import type { AccountInfo, StreamConfig } from './stream-api.ts';

const MIB = 1_048_576;
/** No bucket can work with less, so such a stream is not created. */
const MIN_STREAM_BYTES = 16_384;
/** With less memory left in the account, leases and Events are stored on disk. */
const MIN_MEMORY_BYTES = MIB;
/** Marks a stream that uses file storage in place of memory. */
const ON_DISK = 'Transient Troupe data, on disk because memory storage is unavailable';

export function isTransient({ storage, description }: StreamConfig): boolean {
  return storage === 'memory' || description === ON_DISK;
}

/** Errors: `SETUP` if the stream would remove the newest entry of a key, or would not confirm writes. */
export function checkKeepsEntries(config: StreamConfig): void {
  const refuse = (setting: string, remedy: string) =>
    new TroupeError(
      'SETUP',
      `stream ${config.name} has ${setting}, which would lose stored objects. ${remedy}`,
    );
  const edit = (flag: string) => `Run "nats stream edit ${config.name} ${flag}"`;
  const size = ['max_msgs', 'max_bytes'].find((setting) => Number(config[setting]) > 0);
  if (config.max_age > 0) throw refuse('a "max_age"', edit('--max-age 0'));
  if (size && config.discard === 'old') throw refuse(`"${size}" with "discard: old"`, edit('--discard new'));
  if (config.no_ack === true) throw refuse('"no_ack"', edit('--ack'));
  if ((config.retention ?? 'limits') !== 'limits')
    throw refuse(`"retention: ${config.retention}"`, 'Delete the stream, and Troupe creates its own');
}

/** `max_bytes` reserves quota, so a stream that must have it takes only a share of what is free. */
export interface Sizing {
  readonly share: number;
  readonly maxBytes: number;
  readonly minBytes?: number;
}

export const USER_STREAM: Sizing = { share: 1 / 8, maxBytes: 1_024 * MIB };

export function bucketSizing(config: StreamConfig): Sizing {
  return isTransient(config) ? { share: 1 / 8, maxBytes: 64 * MIB } : { share: 1 / 2, maxBytes: 1_024 * MIB };
}

export function hasMemoryFor(config: Placement, account: AccountInfo | undefined): boolean {
  const { freeBytes, streamBytes } = quotaOf(config, account);
  return Math.min(freeBytes, streamBytes) >= MIN_MEMORY_BYTES;
}

export function onDisk(config: StreamConfig): StreamConfig {
  return { ...config, storage: 'file', description: ON_DISK, max_bytes: -1 };
}

export function fittingBytes(config: Placement, account: AccountInfo | undefined, sizing: Sizing): number {
  const { limitBytes, usedBytes, reservedBytes, streamBytes } = quotaOf(config, account);
  const { share, maxBytes, minBytes = 0 } = sizing;
  const shareBytes = (limitBytes - Math.max(usedBytes, reservedBytes)) * share;
  return Math.floor(Math.max(MIN_STREAM_BYTES, minBytes, Math.min(maxBytes, shareBytes, streamBytes)));
}

export interface Fitting<Config, Result> {
  readonly sizing: Sizing;
  /** True if the given `max_bytes` is Troupe's choice, and so may be lowered. */
  readonly mayShrink?: boolean;
  account(): Promise<AccountInfo | undefined>;
  create(config: Config): Promise<Result>;
}

/**
 * Creates a stream, and changes what the account refuses. A stream that gets a size refuses messages when it is full,
 * so it drops none that it has accepted. Errors: the last of `create`.
 */
export async function createFitted<Config extends Placement & Readonly<Record<string, unknown>>, Result>(
  config: Config,
  fitting: Fitting<Config, Result>,
): Promise<Result> {
  try {
    return await fitting.create(config);
  } catch (error) {
    const { sizing, mayShrink } = fitting;
    if (config.duplicate_window !== 0 && isWindowTooLong(error))
      return createFitted({ ...config, duplicate_window: 0 }, fitting);
    if (!mayShrink && isRefusal(error, JS_ERROR.maxBytesRequired)) {
      const size = { max_bytes: fittingBytes(config, await fitting.account(), sizing), discard: 'new' };
      return createFitted({ ...config, ...size }, { ...fitting, mayShrink: true });
    }
    // More can be reserved than the account's info shows.
    const bytes = Number(config.max_bytes);
    const smaller = Math.max(Math.floor(bytes / 3), MIN_STREAM_BYTES, sizing.minBytes ?? 0);
    if (!mayShrink || smaller >= bytes || !isRefusal(error, JS_ERROR.storageExceeded)) throw error;
    return createFitted({ ...config, max_bytes: smaller }, fitting);
  }
}

// Parsers for the values of node settings. Each throws an Error whose message says what is wrong with the value.
import { parseImageName } from '../../../schemas/pod/image-name.ts';
import { parseQuantity } from '../../../schemas/quantity.ts';

export function fail(reason: string): never {
  throw new Error(reason);
}

export function integerFrom(min: number, text: string, reason = `must be greater than ${min - 1}`): number {
  return Number.isInteger(Number(text)) && Number(text) >= min ? Number(text) : fail(reason);
}

export function percentOf(text: string): number {
  return /^\d{1,3}$/.test(text) && Number(text) <= 100 ? Number(text) : fail('must be in range [0-100]');
}

export function portOf(text: string): number {
  return /^\d{1,5}$/.test(text) && Number(text) <= 65_535 ? Number(text) : fail('must be in range [0-65535]');
}

export function sizeOf(text: string): number {
  const parsed = parseQuantity(text);
  return parsed.ok ? integerFrom(1, String(parsed.nanos / 1_000_000_000n)) : fail(parsed.message);
}

export function choiceOf<Word extends string>(words: readonly Word[], text: string): Word {
  return words.find((word) => word === text) ?? fail(`must be one of ${words.join(', ')}`);
}

/** The kernel refuses a higher `pids.max`, and has no more PIDs. */
const MAX_PIDS = 2 ** 22;

/** Returns undefined for no limit. */
export function pidLimitOf(text: string): number | undefined {
  if (Number(text) === -1) return undefined;
  return Math.min(MAX_PIDS, integerFrom(1, text, 'must be -1 or greater than 0'));
}

/** Parses `NAME=URL`. A URL without a name applies to all registries. */
export function mirrorOf(text: string): Record<string, string> {
  const [, name = '_default', url = ''] = /^(?:([^=/]+)=)?(.*)$/.exec(text) ?? [];
  const isHttp = URL.canParse(url) && /^https?:$/.test(new URL(url).protocol);
  if (!isHttp || !/^[\w.:-]+$/.test(name)) fail('use NAME=URL, such as docker.io=http://127.0.0.1:5000');
  return { [name]: url };
}

/** The name under which containerd lists the image, so that image garbage collection recognizes it. */
export function fullImageName(image: string): string {
  const name = parseImageName(image);
  if ('problem' in name) fail(name.problem);
  return name.digest ? `${name.repository}@${name.digest}` : `${name.repository}:${name.tag ?? 'latest'}`;
}

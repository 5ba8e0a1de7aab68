// Parses `--registry-mirror NAME=URL`. A URL without a name applies to all registries.
import { UsageError } from '../errors.ts';

/** Errors: a UsageError for an invalid HTTP URL or registry name. */
export function parseRegistryMirrors(given: readonly string[]): Record<string, string> {
  const mirrors: Record<string, string> = {};
  for (const text of given) {
    const [, name = '_default', url = ''] = /^(?:([^=/]+)=)?(.*)$/.exec(text) ?? [];
    if (!isHttpUrl(url) || !/^[\w.:-]+$/.test(name)) {
      throw new UsageError(
        `invalid --registry-mirror "${text}": use NAME=URL, such as docker.io=http://127.0.0.1:5000`,
        'up',
      );
    }
    mirrors[name] = url;
  }
  return mirrors;
}

function isHttpUrl(text: string): boolean {
  try {
    return ['http:', 'https:'].includes(new URL(text).protocol);
  } catch {
    return false;
  }
}

// The file in which a user completes the samples that `explore` cannot generate. Its keys are `Kind.type` for the
// fields of an event, and `Kind` for an input.

import { writeDurably } from '../../messaging/nats-server/durable-file.ts';
import { readFileUpTo } from '../../messaging/system/read-file.ts';
import { isPlainObject } from '../../schemas/json.ts';
import { MAX_MANIFEST_BYTES } from '../../schemas/manifest.ts';
import { refuse } from '../../schemas/options.ts';

export const PLACEHOLDER = '<TODO>';

export type Samples = ReadonlyMap<string, readonly object[]>;

/** Without those that still have a placeholder. Errors: `BAD_REQUEST`. */
export async function readSamples(file: string): Promise<Samples> {
  const entries = Object.entries(await contentOf(file)).map(
    ([name, all]) => [name, all.filter((one) => !JSON.stringify(one).includes(PLACEHOLDER))] as const,
  );
  return new Map(entries.filter(([, complete]) => complete.length > 0));
}

/** Adds a sample with these fields for each name that has none. Resolves to what the user has to do next. */
export async function addPlaceholders(
  file: string,
  missing: ReadonlyMap<string, readonly string[]>,
): Promise<string> {
  try {
    const content = await contentOf(file);
    const added = [...missing].filter(([name]) => !content[name]?.length);
    for (const [name, fields] of added)
      content[name] = [
        Object.fromEntries((fields.length > 0 ? fields : [PLACEHOLDER]).map((field) => [field, PLACEHOLDER])),
      ];
    if (added.length > 0) await writeDurably(file, `${JSON.stringify(content, undefined, 2)}\n`);
    return `Replace each ${PLACEHOLDER} in ${file}, and explore again.`;
  } catch (error) {
    return `The samples cannot be written to ${file}: ${(error as Error).message}`;
  }
}

async function contentOf(file: string): Promise<Record<string, object[]>> {
  let content: unknown;
  try {
    const bytes = await readFileUpTo(file, MAX_MANIFEST_BYTES);
    const encoding = bytes[0] === 0xff ? 'utf-16le' : 'utf-8';
    content = JSON.parse(new TextDecoder(encoding, { fatal: true }).decode(bytes).trim() || '{}');
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    return code === 'ENOENT' ? {} : refuse(file, `cannot read the samples: ${message}`);
  }
  if (!isPlainObject(content)) return refuse(file, 'must be a JSON object');
  for (const [name, samples] of Object.entries(content))
    if (!Array.isArray(samples) || !samples.every(isPlainObject))
      refuse(file, `${name} must be an array of objects`);
  return content as Record<string, object[]>;
}

// Parses the YAML of a request, on the host's worker thread if it is long.
import { runTask, type Task } from '../custom/costly.ts';
import { parseManifests } from '../manifest.ts';
import { orThrow } from '../or-throw.ts';

/** A few milliseconds of work. */
const INLINE_LENGTH = 2 * 1024;

interface Parsed {
  readonly values: unknown[];
  readonly warnings: string[];
}

export const YAML_TASK: Task<object, { text: string; name: string }, Parsed> = {
  name: 'yaml',
  isCostly: ({ text }) => text.length > INLINE_LENGTH,
  run(_source, { text, name }) {
    const warnings: string[] = [];
    const manifests = orThrow(parseManifests(text, name, { onWarning: (one) => warnings.push(one) }));
    return { values: manifests.map(({ value }) => value), warnings };
  },
};

const NO_SOURCE = {};

/** `name` stands for the text in errors and warnings. Errors: `BAD_REQUEST`. */
export function parseYamlBody(text: string, name: string): Parsed {
  return runTask(YAML_TASK, NO_SOURCE, { text, name });
}

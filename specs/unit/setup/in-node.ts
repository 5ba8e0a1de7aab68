// Calls a function of setup/*.mjs as on a fresh machine: in plain Node.js, without transpiling.
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

export const SETUP = join(__dirname, '../../../setup');
/** A spec file that spells the tag out is expected to have a long spec. */
export const LONG_TAG = '[long]';

const CALL = `
const [url, name, args] = JSON.parse(process.argv[1]);
const result = await (await import(url))[name](...args);
process.stdout.write(JSON.stringify(result === undefined ? null : result));
`;

/** Returns the result of the function `name` in setup/`file`. An undefined result becomes null. */
export function inNode(file: string, name: string, ...args: unknown[]): any {
  const call = JSON.stringify([pathToFileURL(join(SETUP, file)).href, name, args]);
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', CALL, call], {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  return JSON.parse(output);
}

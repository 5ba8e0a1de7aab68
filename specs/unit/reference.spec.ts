// Checks the generated reference against the code. `UPDATE_REFERENCE=1 npx jest specs/unit/reference` regenerates it.

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { actorsReference } from '../support/actors-reference.ts';
import { cliReference } from '../support/cli-reference.ts';
import { optionsReference } from '../support/options-reference.ts';
import { apiReference, type Pages } from '../support/reference.ts';
import { statecharts } from '../support/statecharts.ts';
import { Rig } from './cli/rig.ts';

const FOLDER = resolve(import.meta.dirname, '../../docs/reference');
const NOTICE = '<!-- Generated. To update: UPDATE_REFERENCE=1 npx jest specs/unit/reference -->\n\n';

const read = (path: string): string => readFileSync(join(FOLDER, path), 'utf8');

function generatedFiles(): string[] {
  const paths = readdirSync(FOLDER, { recursive: true, encoding: 'utf8' });
  return paths.filter((path) => path.endsWith('.md') && read(path).startsWith(NOTICE));
}

function write(pages: Pages): void {
  for (const path of generatedFiles()) rmSync(join(FOLDER, path));
  for (const [path, text] of Object.entries(pages)) {
    mkdirSync(dirname(join(FOLDER, path)), { recursive: true });
    writeFileSync(join(FOLDER, path), NOTICE + text);
  }
}

test('the generated reference matches the code', async () => {
  const rig = await Rig.start();
  const help = async (command: string): Promise<string> => (await rig.run(`${command} --help`.trim())).out;
  const cli = await cliReference(help).finally(() => rig.stop());
  const pages = {
    ...apiReference(),
    ...cli,
    'actors.md': actorsReference(),
    'options.md': optionsReference(),
    'statecharts.md': statecharts(),
  };
  if (process.env.UPDATE_REFERENCE === '1') write(pages);
  expect(generatedFiles().sort()).toEqual(Object.keys(pages).sort());
  for (const [path, text] of Object.entries(pages)) expect(read(path)).toBe(NOTICE + text);
});

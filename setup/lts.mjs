// Runs the setup again on the current LTS of Node.js, which conda.mjs installs.
import { delimiter, dirname, join } from 'node:path';
import { exitCodeOf } from './decide.mjs';
import { run, runLast, SetupProblem } from './run.mjs';

const LTS = 26;

export const isLts = process.version.startsWith(`v${LTS}.`);

/** Resolves to the exit code. The LTS is first on PATH, so npm and the installed `troupe` run on it too. */
export async function runOnLts(root) {
  const found = await run(process.execPath, [join(root, 'setup/conda.mjs'), `node-${LTS}`], { quiet: true });
  const node = found.output.trim();
  if (found.code !== 0) throw new SetupProblem(node);
  const version = (await run(node, ['--version'], { quiet: true })).output.trim();
  if (!version.startsWith(`v${LTS}.`)) throw new SetupProblem(`${node} is not Node.js ${LTS}: ${version}`);
  const env = { PATH: `${dirname(node)}${delimiter}${process.env.PATH}` };
  return exitCodeOf(await runLast(node, process.argv.slice(1), { env }));
}

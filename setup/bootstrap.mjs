// The entry point of the scripts of package.json. It installs what the command needs, compiles, and runs the
// command. It is plain JavaScript without dependencies, because a fresh clone has none yet.
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ensureBuilt } from './build.mjs';
import { runChaos } from './chaos.mjs';
import { ensurePackages } from './debian.mjs';
import { commandProblem, exitCodeOf, nodeProblem } from './decide.mjs';
import { runDemo } from './demo.mjs';
import { ensureModules } from './npm.mjs';
import { print } from './progress.mjs';
import { passSignals, runLast, SetupProblem, Stopped } from './run.mjs';
import { BUILT_SUITES, runChecks, runNodeSuite } from './specs.mjs';

const here = dirname(fileURLToPath(import.meta.url));
const root = join(here, '..');

async function main(command, args) {
  const problem = nodeProblem(process.version) || commandProblem(command);
  if (problem !== undefined) throw new SetupProblem(problem);
  passSignals();
  if (command === 'demo') return exitCodeOf(await runDemo(root, args));
  if (command === 'chaos') return exitCodeOf(await runChaos(root, args));
  await ensureModules(root);
  if (command === 'test') return runNodeSuite(root, args);
  if (command === 'check') return runChecks(root, args);
  if (command in BUILT_SUITES) return BUILT_SUITES[command](root, args, () => build(command));
  await build(command);
  return exitCodeOf(await runLast(process.execPath, [join(root, 'dist/bench/main.js'), ...args]));
}

async function build(command) {
  // Installing mostly waits for the network and the disk, so compiling runs beside it.
  const [, isBuilt] = await Promise.all([installPackages(command), ensureBuilt(root)]);
  if (!isBuilt) throw new SetupProblem('the sources do not compile, see above');
}

async function installPackages(command) {
  await ensurePackages(here);
  if (command in BUILT_SUITES) await ensurePackages(here, 'debian-specs.json');
}

const [command, ...args] = process.argv.slice(2);
main(command, args)
  .catch((error) => {
    print(error instanceof SetupProblem || error instanceof Stopped ? error.message : error.stack);
    if (error instanceof Stopped) return exitCodeOf({ signal: error.signal });
    if (['check', 'test'].includes(command) || command in BUILT_SUITES)
      process.stdout.write('0 passed, 1 failed\n');
    return 1;
  })
  .then((code) => {
    process.exitCode = code;
  });

// `npm run chaos -- [NAME]` installs what an example of examples/chaos needs, and runs it.
import { join } from 'node:path';
import { ensureBuilt } from './build.mjs';
import { installPackages, packagesToInstall } from './debian.mjs';
import { ensureStableServer } from './newer-programs.mjs';
import { ensureModules } from './npm.mjs';
import { print } from './progress.mjs';
import { runLast, SetupProblem } from './run.mjs';

/** The packages of debian-specs.json that each example needs. */
const EXAMPLES = { jetstream: [], postgres: ['postgresql'], sentinel: ['redis-server'] };

/** Resolves to the result of the example's process. */
export async function runChaos(root, [example = 'jetstream', ...rest]) {
  if (!Object.hasOwn(EXAMPLES, example) || rest.length > 0)
    throw new SetupProblem(`"npm run chaos" takes one of ${Object.keys(EXAMPLES).join(', ')}`);
  if (process.platform !== 'linux' || process.getuid() !== 0)
    throw new SetupProblem('a lab needs root on Linux; with Docker, see docs/guides/lab.md#run-it-in-docker');
  await ensureModules(root);
  const [server, isBuilt] = await Promise.all([installPrograms(root, example), ensureBuilt(root)]);
  if (!isBuilt) throw new SetupProblem('the sources do not compile, see above');
  const file = `examples/chaos/${example}.test.mjs`;
  print(`running ${file}`);
  const options = { cwd: root, env: { NATS_SERVER: server } };
  const result = await runLast(process.execPath, ['--test-reporter=spec', file], options);
  if (result.code === 0) print(`the timeline is in out/${example}/report.html`);
  return result;
}

/** Resolves to the path of a nats-server that has `sync_interval`, which that of Debian 12 lacks. */
async function installPrograms(root, example) {
  const ofLab = await packagesToInstall(join(root, 'setup'));
  const ofSpecs = await packagesToInstall(join(root, 'setup'), 'debian-specs.json');
  await installPackages([
    ...ofLab.filter(({ development }) => !development),
    ...ofSpecs.filter(({ name }) => EXAMPLES[example].includes(name)),
  ]);
  const { path, why } = await ensureStableServer(root);
  if (why !== undefined) throw new SetupProblem(why);
  return path;
}

// The recipe of the lab's guide for users who have only Docker, under a real dockerd.
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { expectLostTails, readReport } from '../support/chaos/examples.ts';
import { condaProgram } from '../support/conda-programs.ts';
import {
  CHECKOUT,
  DOCKER_TIMEOUT_MS,
  type DockerMachine,
  startDockerMachine,
} from '../support/docker/index.ts';
import { npmEnvironment } from '../support/installed-package.ts';

jest.setTimeout(DOCKER_TIMEOUT_MS);

const GUIDE = readFileSync(`${CHECKOUT}/docs/guides/lab.md`, 'utf8');
const RECIPE = /## Run it in Docker.*?```sh\n(.*?)```/s.exec(GUIDE)![1]!;
let machine: DockerMachine;

beforeAll(async () => {
  machine = await startDockerMachine();
});
afterAll(() => machine?.remove());

test('a user without root finds the loss of JetStream in the image', async () => {
  const { directory } = machine;
  // The machine has no network, so a filled cache stands in for npm's registry. npm chooses versions by that of
  // Node.js, so it runs on the image's.
  const prepare = `npm pack --ignore-scripts --silent "$0"
    PATH=${dirname(condaProgram('node-26'))}:$PATH
    mkdir clients; cd clients; ${/npm install [^&]+/.exec(RECIPE)![0]} --no-audit --cache ../npm`;
  await promisify(execFile)('sh', ['-ec', prepare, CHECKOUT], { cwd: directory, env: npmEnvironment() });
  await machine.run(
    'as-user sh -ec "$(cat)"',
    RECIPE.replace('docker run', `$& --volume ${directory}/npm:/srv/npm`),
  );

  const report = readReport(`${directory}/chaos/out/jetstream`);
  expectLostTails(report, ['default']);
  expect(report.lanes['sync-always']).toEqual(['acknowledged']);
  expect(await machine.run('docker ps --all --quiet; docker volume ls --quiet')).toBe('');
});

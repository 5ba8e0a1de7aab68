// The recipe of the lab's guide for users who have only Docker, and the archives of a real dockerd.
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { buildBusybox } from '../../lab/registry/images.ts';
import { object } from '../sim/support/apps.ts';
import { expectLostTails, readReport } from '../support/chaos/examples.ts';
import { condaProgram } from '../support/conda-programs.ts';
import {
  CHECKOUT,
  DOCKER_TIMEOUT_MS,
  type DockerMachine,
  startDockerMachine,
} from '../support/docker/index.ts';
import { npmEnvironment } from '../support/installed-package.ts';
import { troupe } from '../support/real-cluster.ts';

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

test("lab run takes what docker save writes from each image store, and still has the lab's busybox", async () => {
  const path = (name: string) => `${machine.directory}/${name}`;
  writeFileSync(path('layer.tgz'), (await buildBusybox(path('busybox'))).layer);
  // The two images of an archive share a layer.
  const save = (store: string) =>
    machine.run(`docker import layer.tgz ${store}
      printf 'FROM ${store}\\nRUN rm /bin/yes\\n' | docker build --tag registry.example/team/${store}:2 -
      docker save --output ${store}.tar ${store} registry.example/team/${store}:2`);
  await save('classic');
  await machine.run(`echo '{"features": {"containerd-snapshotter": true}}' >/etc/docker/daemon.json
    kill "$(cat /run/docker.pid)"`);
  await machine.eventually('docker info | grep io.containerd.snapshotter');
  await save('containerd');

  const stores = ['classic', 'containerd'];
  const images = ['busybox', ...stores.flatMap((store) => [store, `registry.example/team/${store}:2`])];
  const containers = images.map((image, index) => ({ name: `c${index}`, image, command: ['sleep', '999'] }));
  const steps = containers.map(({ name, image }) => ({
    type: 'exec',
    target: 'all',
    container: name,
    command: ['sh', '-c', `${image.endsWith(':2') ? '!' : ''} test -e /bin/yes`],
  }));
  const spec = { cluster: { nodes: 1, hosts: 1 }, setupTimeout: '2m', endAfterSteps: true, steps };
  const scenario = { apiVersion: 'lab.troupe.dev/v1', kind: 'Scenario', metadata: { name: 'saved' }, spec };
  writeFileSync(path('pod.json'), JSON.stringify(object('v1', 'Pod', 'all', { containers })));
  writeFileSync(path('scenario.json'), JSON.stringify(scenario));
  const result = await troupe([
    ...['lab', 'run', '--name', `saved${process.pid}`],
    ...['-f', path('pod.json'), '--scenario', path('scenario.json')],
    ...stores.flatMap((store) => ['--image', path(`${store}.tar`)]),
  ]);
  expect(result).toEqual({ code: 0, stdout: expect.stringMatching(/^PASS/m), stderr: expect.any(String) });
});

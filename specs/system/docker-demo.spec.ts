// `npm run demo -- --docker`, the guide and the benchmark, under a real dockerd that reaches no image registry.
import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { pushImage } from '../../lab/registry/image.ts';
import { buildNginx } from '../../lab/registry/images.ts';
import { packageCache } from '../../lab/registry/mirror.ts';
import { startRegistry } from '../../lab/registry/registry.ts';
import { expectDemoSteps } from '../support/demo.ts';
import { type Desktop, openDesktop } from '../support/docker/desktop.ts';
import {
  CHECKOUT,
  DOCKER_TIMEOUT_MS,
  type DockerMachine,
  MIRROR_FLAGS,
  startDockerMachine,
} from '../support/docker/index.ts';
import { npmEnvironment } from '../support/installed-package.ts';
import { kubectl } from '../support/kubectl.ts';

jest.setTimeout(DOCKER_TIMEOUT_MS);

const execute = promisify(execFile);
const LEFTOVERS = 'docker ps --all --quiet; docker volume ls --quiet; find "$TMPDIR" -name "troupe-*"';

let machine: DockerMachine;

beforeAll(async () => {
  machine = await startDockerMachine();
});
afterAll(() => machine?.remove());

function writeDockerCommand(folder: string, script: string): void {
  mkdirSync(`${machine.directory}/${folder}`, { recursive: true });
  writeFileSync(`${machine.directory}/${folder}/docker`, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
}

describe('a user without root in a fresh clone', () => {
  let user: Desktop;
  const inClone = (script: string) => `cd ${machine.directory}/clone
    export TMPDIR=~ PATH=${machine.directory}/with-apt:$PATH npm_config_offline=true npm_config_userconfig=${machine.directory}/npmrc
    ${script}`;

  // The machine has no network, so a filled cache stands in for npm's registry, and a folder for Debian's.
  beforeAll(async () => {
    const options = { cwd: machine.directory, env: npmEnvironment() };
    const prepare = `mkdir clone; git -C "$0" ls-files -z --cached --others --exclude-standard | tar -c -C "$0" --null -T - | tar -x -C clone
      printf 'cache=%s\\nregistry=%s\\n' "$PWD/npm" "$(npm config get registry)" >npmrc
      npm_config_cache=$PWD/npm node -e "import('./clone/setup/npm.mjs').then((npm) => npm.ensureDemoModules('$PWD/clone'))" >&2
      rm -r clone/node_modules; node -e "import('$0/setup/docker-trees.mjs').then((trees) => console.log(trees.nginxTree()))" .`;
    const nginx = (await execute('sh', ['-ec', prepare, CHECKOUT], options)).stdout.trim();
    writeDockerCommand(
      'with-apt',
      `[ "$1" != create ] || { shift; set -- create --volume '${nginx}/srv/apt:/srv/apt:ro' "$@"; }\nexec /usr/bin/docker "$@"`,
    );
    await machine.run('chown -R user clone npm');
    user = await openDesktop(machine);
  });

  test('gets a page from a real container with one command, which leaves only the image', async () => {
    const output = await user.run(inClone('npm run --silent demo -- --docker'));
    expect(output).toContain("images are built from Debian's packages");
    expectDemoSteps(output, 'real');
    expect(output).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/ answers 200, "Welcome to nginx!" from nginx/m);
    expect(await user.run(inClone(LEFTOVERS))).toBe('');
  });

  test('keeps the cluster for kubectl and a browser until Ctrl-C', async () => {
    const output = await user.run(
      inClone(`node dist/bin/main.js demo --docker --keep >~/log 2>&1 & pid=$!
        trap 'cat ~/log' EXIT
        until grep -q Ctrl-C ~/log; do kill -0 $pid; sleep 1; done
        eval "$(grep KUBECONFIG= ~/log)"; ${kubectl} scale deployment web --replicas=4
        for url in $(grep -o 'http://127[0-9.:]*/' ~/log); do curl -fsS $url; done
        kill -INT $pid; wait $pid`),
    );
    expect(output).toMatch(/web scaled.*<title>Welcome to nginx.*<title>Troupe.*It is privileged/s);
    expect(await user.run(inClone(LEFTOVERS))).toBe('');
  });
});

test('the commands of the guide work', async () => {
  // docker-laptop.spec.ts runs the recipes.
  const recipes = /^## Edit code.*?(?=^## Use your tools)/ms;
  const guide = readFileSync(`${CHECKOUT}/docs/guides/docker.md`, 'utf8').replace(recipes, '');
  const commands = [...guide.matchAll(/^```sh\n(.*?)^```/gms)].map(([, block]) => block).join('');
  const registry = await startRegistry({ directory: `${machine.directory}/registry` });
  const nginx = await buildNginx(machine.directory, { cache: packageCache() });
  await pushImage(registry.url, 'library/nginx', 'latest', nginx).finally(registry.stop);
  const script = commands
    .replace('--docker', `--docker ${MIRROR_FLAGS}`)
    .replaceAll('--detach', '$& --wait 5m');
  expect(await machine.run('cd /home/user; as-user sh -ec "$(cat)"', script)).toMatch(
    /Welcome to nginx.*saved \d+ records.*is stopped.*is up.*is down$/s,
  );
});

// The baseline needs this computer's programs, so the benchmark shares only the machine's network and engine.
test('the benchmark runs', async () => {
  writeDockerCommand('outside', `exec ${machine.enter} docker "$@"`);
  const env = {
    BENCH_SCALE: '0.2',
    ...process.env,
    PATH: `${machine.directory}/outside:${process.env.PATH}`,
  };
  const bench = [process.execPath, `${CHECKOUT}/dist/bench/main.js`, 'docker-first-pod'];
  const { stdout } = await execute('nsenter', ['-t', String(machine.pid), '-n', ...bench], { env });
  expect(stdout).toMatch(/^docker-first-pod\t\d+\tms\t\d+\t[\d.]+$/m);
  if (process.env.BENCH_SCALE) process.stdout.write(stdout);
});

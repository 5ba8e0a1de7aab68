// The service of docs/guides/sandbox.md, with a limited credential against `troupe up --docker`, as on a Mac,
// and against three machines.
import { condaProgram } from '../support/conda-programs.ts';
import { type Desktop, openDesktop } from '../support/docker/desktop.ts';
import {
  CHECKOUT,
  DOCKER_TIMEOUT_MS,
  type DockerMachine,
  MIRROR_FLAGS,
  startDockerMachine,
} from '../support/docker/index.ts';
import { block, CURL_OUTPUT, writeProject } from '../support/sandbox-guide.ts';

jest.setTimeout(DOCKER_TIMEOUT_MS);

const RECIPE = block('--docker')
  .replaceAll('npx ', '')
  .replace('--detach', `$& --wait 5m ${MIRROR_FLAGS}`)
  .replace(/--import.*/, 'service.mjs >log 2>&1 & echo $! >pid');

let machine: DockerMachine;
let user: Desktop;

const request = (tenant: string, script: string) =>
  `curl -sS --fail-with-body localhost:8080/${tenant} -d '${script}'`;
const run = async (tenant: string, script: string) => JSON.parse(await user.run(request(tenant, script)));

beforeAll(async () => {
  machine = await startDockerMachine();
  user = await openDesktop(machine);
  await writeProject(`${machine.directory}/project`);
  await user.run(`cp -dR ${machine.directory}/project/* .; ${RECIPE}`);
  await user.eventually('cat log; grep listening log');
});
afterAll(() => machine?.remove());

test('the requests print what their comments say', async () => {
  expect(await user.run(block('curl'))).toBe(CURL_OUTPUT);
});

test('the limits hold', async () => {
  expect((await run('bob', 'fallocate -l 200M /tmp/large')).stderr).toContain('No space left');
  expect((await run('bob', 'nslookup -timeout=1 kubernetes.default.svc.cluster.local')).stdout).toContain(
    'timed out',
  );
  expect((await run('bob', 'for i in $(seq 200); do sleep 600 >/dev/null 2>&1 & done')).stderr).toContain(
    "can't fork",
  );
});

test('files outlast a reboot of the node', async () => {
  expect(await user.run('cat log')).toBe('listening on port 8080');
  await user.run('docker start $(docker kill $(docker ps --quiet))');
  expect(JSON.parse(await user.eventually(request('ada', 'cat answer.txt'))).stdout).toBe('42\n');
});

test('the service ends on SIGTERM', async () => {
  await user.run('kill $(cat pid)');
  // The service has warned of the reboot.
  const others = `! kill -0 $(cat pid) && grep -v '"level":"warn"' log`;
  expect(await user.eventually(others)).toBe('listening on port 8080');
});

test('on several machines, tenants run on different nodes, and return to their files', async () => {
  const compose = `env TROUPE_FLAGS='${MIRROR_FLAGS} --pod-max-pids 128' '${condaProgram('docker-compose')}' \
    -f '${CHECKOUT}/examples/compose/compose.yaml'`;
  const onFirst = (script: string) => machine.run(`${compose} exec -T -w /project m1 sh -e`, script);
  await user.run(`docker tag $(docker ps --format '{{.Image}}') troupe; troupe down --yes --volumes`);
  await machine.run(`${compose} up --no-build --wait --wait-timeout 600; ${compose} cp project m1:/project`);
  await onFirst(`package=/usr/local/lib/node_modules/troupe
    rm node_modules/*; ln -s $package $package/node_modules/xstate node_modules
    ${RECIPE.replace(/^troupe up.*/, '')}`);
  const pid = await machine.run(`docker inspect -f '{{.State.Pid}}' $(${compose} ps --quiet m1)`);
  const outputOf = async (tenant: string, script: string) =>
    JSON.parse(await machine.eventually(`nsenter -t ${pid} -n ${request(tenant, script)}`)).stdout;

  const nodes = ['m1', 'm2', 'm3'];
  for (const node of nodes) {
    await onFirst(`troupe cordon ${nodes.join(' ')}; troupe uncordon ${node}`);
    await outputOf(`on-${node}`, `printf ${node} >file`);
  }
  expect((await onFirst('troupe get pods -o wide')).match(/\bm\d\b/g)!.sort()).toEqual(nodes);
  await onFirst('troupe uncordon m1 m2; troupe delete pods --all');
  for (const node of nodes) expect(await outputOf(`on-${node}`, 'cat file')).toBe(node);
});

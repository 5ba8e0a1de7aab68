// The three members of examples/compose, under a real dockerd and Compose.
import { readFileSync } from 'node:fs';
import { condaProgram } from '../support/conda-programs.ts';
import {
  CHECKOUT,
  DOCKER_TIMEOUT_MS,
  type DockerMachine,
  MIRROR_FLAGS,
  startDockerMachine,
} from '../support/docker/index.ts';
import { addressesIn, servedBy, webManifest } from '../support/docker/web.ts';

jest.setTimeout(DOCKER_TIMEOUT_MS);

const compose = `env TROUPE_FLAGS='${MIRROR_FLAGS}' '${condaProgram('docker-compose')}' \
  -f '${CHECKOUT}/examples/compose/compose.yaml'`;
const troupe = (member: string) => `${compose} exec -T ${member} troupe`;
const ALL = ['m1', 'm2', 'm3'];

let machine: DockerMachine;
const up = () => machine.run(`${compose} up --wait --wait-timeout 600 || { ${compose} logs; false; }`);
const addresses = async () =>
  Object.values(addressesIn(await machine.run(`${troupe('m1')} get nodes -o json`)));
const note = async () =>
  JSON.parse(await machine.run(`${troupe('m1')} get service web -o json`)).metadata.annotations.note;

beforeAll(async () => {
  machine = await startDockerMachine();
  // Debian's buildx is older than this Compose requires, so Docker builds what the file names.
  const { image, build } = JSON.parse(await machine.run(`${compose} config --format json`)).services.m1;
  await machine.run(`docker build -t ${image} '${build.context}'`);
  await up();
  await machine.run(`${troupe('m1')} apply -f -`, webManifest(3));
  await machine.eventually(servedBy(8081, ALL));
});
afterAll(() => machine?.remove());

test("kubectl reaches a member's published port", async () => {
  const kubectl = process.env.KUBECTL || `${CHECKOUT}/node_modules/.cache/kubectl`;
  const names = await machine.run(`${troupe('m2')} kubeconfig | sed s/m2:6443/127.0.0.1:6442/ >kubeconfig
    '${kubectl}' --kubeconfig kubeconfig get nodes -o name`);
  expect(names.split('\n')).toEqual(ALL.map((name) => `node/${name}`));
});

test('each member publishes NATS on loopback', async () => {
  const reference = readFileSync(`${CHECKOUT}/docs/reference/container-image.md`, 'utf8');
  const script = /^docker compose cp [^`]+/m.exec(reference)![0].replaceAll('docker compose', compose);
  for (const [index, member] of ALL.entries()) {
    const address = `127.0.0.1:${14_221 + index}`;
    expect(await machine.run(`${compose} port ${member} 4222`)).toBe(address);
    expect(await machine.run(script.replace('127.0.0.1:14221', address))).toMatch(/^m3 +Ready/m);
  }
});

test('after the first member is killed, the others serve pages, accept writes and start pods', async () => {
  await machine.run(`${compose} kill m1`);
  await machine.eventually(`${troupe('m2')} annotate --overwrite service web note=without-m1`);
  await machine.eventually(servedBy(8082, ['m2', 'm3']));
  const pod = await machine.run(`${troupe('m3')} get pods -o wide | grep -w m3 | cut -d' ' -f1`);
  await machine.run(`${troupe('m3')} delete pod ${pod}`);
  await machine.eventually(servedBy(8083, ['m2', 'm3']));
  await machine.run(`${compose} start m1`);
  await machine.eventually(`${troupe('m1')} member list`);
  expect(await note()).toBe('without-m1');
  await machine.eventually(servedBy(8081, ALL));
});

test('members that are all recreated with other addresses keep their cluster', async () => {
  const before = await addresses();
  // Another network takes the subnet.
  await machine.run(
    `${compose} down; docker network create --subnet ${before[0]!.replace(/\d+$/, '0/24')} other`,
  );
  await up();
  await machine.eventually(servedBy(8081, ALL));
  expect((await addresses()).filter((address) => before.includes(address))).toEqual([]);
  expect(await note()).toBe('without-m1');
});

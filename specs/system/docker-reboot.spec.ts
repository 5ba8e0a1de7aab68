// A laptop with a cluster in Docker loses power, and the engine starts the container again.
import { readFileSync, writeFileSync } from 'node:fs';
import {
  CHECKOUT,
  DOCKER_TIMEOUT_MS,
  type DockerMachine,
  MIRROR_FLAGS,
  startDockerMachine,
} from '../support/docker/index.ts';
import { expectSameNode, startPods } from '../support/same-node.ts';

const ENTRY_POINT = 'setup/entrypoint.sh';
const BOOT_ID = '/proc/sys/kernel/random/boot_id';

let machine: DockerMachine;

jest.setTimeout(DOCKER_TIMEOUT_MS);
afterAll(() => machine?.remove());

test('after a power cut, the container is the same node with the same pods', async () => {
  machine = await startDockerMachine();
  const { run, directory } = machine;
  const output = await run(`troupe up --docker --detach --wait 5m ${MIRROR_FLAGS}`);
  const name = /^docker: privileged container and volume (\S+)$/m.exec(output)![1]!;
  const access = {
    command: (args: string) => `troupe ${args}`,
    readClaim: `docker exec ${name} sh -c 'cat /var/lib/troupe/dev/node/persistent/local-path/*/runs'`,
  };
  await startPods(machine, access);

  // The kernel of this computer goes on running, so the container's next start gives itself another boot ID.
  const newBoot = `cat /proc/sys/kernel/random/uuid >/dev/boot_id; mount --bind /dev/boot_id ${BOOT_ID}`;
  writeFileSync(`${directory}/entry`, `${newBoot}\n${readFileSync(`${CHECKOUT}/${ENTRY_POINT}`, 'utf8')}`);
  const bootId = async () =>
    JSON.parse(await run('troupe get nodes -o json')).items[0].status.nodeInfo.bootID;
  const before = await bootId();
  await run(`docker cp entry ${name}:/usr/local/lib/node_modules/troupe/${ENTRY_POINT}
    kill -KILL $(docker inspect --format '{{.State.Pid}}' ${name})`);
  await expectSameNode(machine, 2, access);
  expect(await bootId()).not.toBe(before);
});

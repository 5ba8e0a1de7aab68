// An emulated Debian 13 with its own kernel, systemd, AppArmor, Docker and Podman. Both engines have the image `troupe`.
// It is built outside, where that is much faster, and the machine's own Node.js and Troupe are copied from it.
import { execFile } from 'node:child_process';
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { buildBusybox } from '../../lab/registry/images.ts';
import { CHECKOUT, startDockerMachine } from './docker/index.ts';
import type { Engine } from './docker/machine.ts';
import type { EmulatedSystem } from './emulated-machine.ts';
import { dockerArchive } from './image-archives.ts';
import { npmEnvironment } from './installed-package.ts';

const execute = promisify(execFile);
const PACKAGE = '/usr/local/lib/node_modules/troupe';

export const DEBIAN_13: EmulatedSystem = {
  program: 'setup/emulator/debian-13-machine.mjs',
  async beforeBoot(directory) {
    const root = `${directory}/root`;
    const tree = await execute(process.execPath, ['setup/emulator/debian-13-tree.mjs']);
    await execute('cp', ['-a', tree.stdout, root]);
    await withImage(
      'docker',
      `docker run --rm --network none --entrypoint tar troupe -c --exclude=usr/local/bin/nats-server opt usr/local |
        tar -x -C ${root}
      mkdir -p ${root}/var/lib/docker; cp -a /var/lib/docker/image /var/lib/docker/overlay2 ${root}/var/lib/docker`,
    );
    const storage = '/var/lib/containers/storage';
    await withImage('podman', `mkdir -p ${root}${storage}; cp -a ${storage}/overlay* ${root}${storage}`);
    await createProject(`${root}/opt/sandboxes`);
  },
};

/** The packages and the image of the sandbox guide, which the machine has no network to get. */
async function createProject(project: string): Promise<void> {
  await mkdir(project);
  await writeFile(`${project}/package.json`, '{ "type": "module" }');
  await execute('npm', ['install', '--no-audit', 'tsx@4.23.18'], { cwd: project, env: npmEnvironment() });
  await symlink(PACKAGE, `${project}/node_modules/troupe`);
  await symlink(`${PACKAGE}/node_modules/xstate`, `${project}/node_modules/xstate`);
  await writeFile(`${project}/sandbox.tar`, await dockerArchive(await buildBusybox(project), ['sandbox:1']));
}

async function withImage(engine: Engine, script: string): Promise<void> {
  const machine = await startDockerMachine(engine);
  await machine.run(`${engine} build -t troupe '${CHECKOUT}'\n${script}`).finally(machine.remove);
}

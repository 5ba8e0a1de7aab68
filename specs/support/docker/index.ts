// Starts a machine whose engine can build the Dockerfile without a network: it has local stand-ins under the names of
// the base images. The stand-ins and the layers of the stage `dependencies` are built once, and kept in the cache.
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { mkdtemp, rename } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';
import { condaProgram } from '../conda-programs.ts';
import { npmEnvironment } from '../installed-package.ts';
import { bootMachine, CHECKOUT, type DockerMachine, type Engine } from './machine.ts';

export { CHECKOUT, DOCKER_TIMEOUT_MS, type DockerMachine, MACHINE, MIRROR_FLAGS } from './machine.ts';

/** See setup/docker-trees.mjs. */
type Trees = Readonly<Record<'engines' | 'base' | 'offline', string>>;

/** Where each engine keeps its layers on a disk. Their files never change, so copies of a disk share them. */
const LAYERS = { docker: 'docker/overlay2', podman: 'containers/storage/overlay' };

const execute = promisify(execFile);
const erase = (directory: string) => execute('rm', ['-rf', '--one-file-system', directory]);

/** The first call on a computer takes several minutes: give it `DOCKER_TIMEOUT_MS`. */
export async function startDockerMachine(engine: Engine = 'docker'): Promise<DockerMachine> {
  const { trees, template } = await prepareEngine(engine);
  const disk = await mkdtemp(`${path.dirname(template)}/disk-`);
  try {
    const copy = 'tar -c --exclude="$1" docker containers | tar -x -C "$0"; cp -al "$1" "$0/$1"';
    await execute('sh', ['-ec', copy, disk, LAYERS[engine]], { cwd: template });
    const machine = await bootMachine(engine, trees.engines, disk);
    return { ...machine, remove: () => machine.remove().finally(() => erase(disk)) };
  } catch (error) {
    await erase(disk);
    throw error;
  }
}

/** Fills the cache for an engine. */
export async function prepareEngine(engine: Engine): Promise<{ trees: Trees; template: string }> {
  const installed = await execute(process.execPath, [`${CHECKOUT}/setup/docker-trees.mjs`], {
    env: npmEnvironment(),
  });
  const trees: Trees = JSON.parse(installed.stdout);
  return { trees, template: await templateDisk(engine, trees) };
}

async function templateDisk(engine: Engine, trees: Trees): Promise<string> {
  const [stages = ''] = readFileSync(`${CHECKOUT}/Dockerfile`, 'utf8').split('\nFROM dependencies');
  const key = createHash('sha256').update(JSON.stringify([trees, stages.replace(/^#.*\n/gm, '')]));
  const template = `${path.dirname(trees.engines)}/${engine}-${key.digest('hex').slice(0, 8)}`;
  if (existsSync(template)) return template;
  const draft = await mkdtemp(`${template}.`);
  try {
    const machine = await bootMachine(engine, trees.engines, draft);
    await buildDependencies(machine, engine, trees, stages).finally(machine.remove);
    if (!existsSync(template)) await rename(draft, template);
    return template;
  } finally {
    await erase(draft);
  }
}

async function buildDependencies(machine: DockerMachine, engine: Engine, trees: Trees, stages: string) {
  const [nats, node] = [...stages.matchAll(/^FROM (\S+)/gm)].map(([, name]) => name);
  const server = process.env.NATS_SERVER || `${CHECKOUT}/node_modules/.cache/nats-server`;
  await execute('cp', [server, `${machine.directory}/nats-server`]);
  const prefix = path.resolve(realpathSync(condaProgram('node-26')), '../..');
  const environment = 'ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
  // Node.js has its own libraries, which must not replace Debian's, so /usr/local/bin only links to it.
  await machine.run(`tar -c nats-server | ${engine} import - ${nats}
    mkdir -p links/usr/local/bin
    ln -s /opt/node/bin/node /opt/node/bin/npm links/usr/local/bin
    tar -cf node.tar -C '${trees.base}' --exclude='./etc/apt/sources.list*' --exclude='./dev/*' .
    tar -rf node.tar -C links usr/local/bin/node usr/local/bin/npm -C '${trees.offline}' srv/apt srv/npm etc/apt/sources.list root/.npmrc
    tar -rf node.tar -C '${prefix}' --transform='s,^,opt/node/,S' bin lib
    ${engine} import --change '${environment}' node.tar ${node}
    ${engine} build --target dependencies '${CHECKOUT}'`);
  // BuildKit changes its copy of a context in place.
  if (engine === 'docker') await machine.run('docker builder prune --force --all --filter type=source.local');
}

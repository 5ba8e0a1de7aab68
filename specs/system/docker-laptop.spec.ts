// The recipes of the Docker guide, as a user without root on Linux, through a stop and an upgrade. The tests build on each other.
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { ownPackage, tarballOf } from '../../cli/init/own-package.ts';
import { buildBusybox } from '../../lab/registry/images.ts';
import { condaProgram } from '../support/conda-programs.ts';
import {
  CHECKOUT,
  DOCKER_TIMEOUT_MS,
  type DockerMachine,
  MIRROR_FLAGS,
  startDockerMachine,
} from '../support/docker/index.ts';
import { dockerArchive } from '../support/image-archives.ts';
import { shellOf } from '../support/isolated-machine.ts';

jest.setTimeout(DOCKER_TIMEOUT_MS);

const UP = 'troupe up --detach --wait 5m';
const PAGE = 'curl -fsS -m 3 http://127.0.0.1:8081/';
const REACH = 'nc host.docker.internal 5432 -e true; nc db 5432 -e true';
const guide = readFileSync(`${CHECKOUT}/docs/guides/docker.md`, 'utf8');
/** The machine has no route to Docker Hub, and is slower than a laptop. */
const recipe = (title: string) =>
  new RegExp(`## ${title}\\n[^]*?\`\`\`sh\\n([^]*?)\`\`\``)
    .exec(guide)![1]!
    .replace('troupe up --detach', `${UP} ${MIRROR_FLAGS}`);

/** A pod with a retained hostPath volume, and the node's root. */
const KEEPER = `
{ apiVersion: v1, kind: PersistentVolume, metadata: { name: rows }, spec: { storageClassName: manual, capacity: { storage: 1Mi },
  accessModes: [ReadWriteOnce], persistentVolumeReclaimPolicy: Retain, hostPath: { path: /mnt/data } } }
---
{ apiVersion: v1, kind: PersistentVolumeClaim, metadata: { name: rows },
  spec: { storageClassName: manual, accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } } }
---
{ apiVersion: apps/v1, kind: Deployment, metadata: { name: keeper }, spec: { selector: { matchLabels: { app: keeper } }, template: {
  metadata: { labels: { app: keeper } },
  spec: { terminationGracePeriodSeconds: 1,
    volumes: [{ name: rows, persistentVolumeClaim: { claimName: rows } }, { name: root, hostPath: { path: / } }],
    containers: [{ name: keeper, image: busybox, command: [sleep, "9999"],
      volumeMounts: [{ name: rows, mountPath: /data }, { name: root, mountPath: /node }] }] } } } }`;
const CLAIM = `
{ apiVersion: v1, kind: PersistentVolumeClaim, metadata: { name: own },
  spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } } }
---
{ apiVersion: v1, kind: Pod, metadata: { name: own }, spec: { restartPolicy: Never,
  volumes: [{ name: own, persistentVolumeClaim: { claimName: own } }],
  containers: [{ name: own, image: busybox, command: [touch, /own/mine], volumeMounts: [{ name: own, mountPath: /own }] }] } }`;
const KEPT_FILES = '/data/table /node/tmp/note /node/etc/note /node/new/note';

let machine: DockerMachine;
let user: ReturnType<typeof shellOf>;
let name: string;
const inPod = (script: string) => user.eventually(`troupe exec deploy/keeper -- sh -ec '${script}'`);
const address = () =>
  user.run(`docker inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}' ${name}`);

beforeAll(async () => {
  machine = await startDockerMachine();
  user = shellOf(
    (script, input) =>
      machine.attempt(`cd /home/user; as-user sh -ec '${script.replaceAll("'", "'\\''")}'`, input),
    180,
  );
  writeFileSync(`${machine.directory}/troupe.tgz`, await tarballOf(ownPackage()));
  const archive = await dockerArchive(await buildBusybox(machine.directory), ['base:1']);
  writeFileSync(`${machine.directory}/base.tar`, archive);
  await machine.run(`tar -xf troupe.tgz; ln -s '${CHECKOUT}/node_modules' .
    ln -sf "$PWD/package/dist/bin/main.js" bin/troupe; chmod +x bin/troupe; docker load <base.tar`);
  const output = await user.run(`${UP} --docker ${MIRROR_FLAGS}`);
  name = /^docker: privileged container and volume (\S+)$/m.exec(output)![1]!;
  await user.run('troupe apply -f -', KEEPER);
  await inPod(`mkdir -p /node/new; for file in ${KEPT_FILES}; do echo kept >$file; done`);
});
afterAll(() => machine?.remove());

test('a pod serves the code of a mounted folder through a LoadBalancer, and cannot change it', async () => {
  expect(await user.run(recipe('Edit code that a pod serves'))).toMatch(
    /^mounted: \/home\/user\/site at \/site, read-only$.*hello$/ms,
  );
  expect(await user.run(`echo edited >site/index.html; ${PAGE}`)).toBe('edited');
  expect(await user.run('troupe get service site')).toMatch(/ 198\.19\.\d+\.\d+ /);
  expect(await inPod('touch /node/site/other 2>&1 || true')).toContain('Read-only file system');
  const removal = await user.attempt('troupe exec deployment/site -- rm /www/index.html');
  expect(removal.stderr).toContain('Read-only file system');
});

test('why names the Service that keeps a published port from a newer one', async () => {
  await user.run('troupe expose deployment site --name=second --port=80 --type=LoadBalancer');
  await user.eventually('troupe why service/second | grep "PortConflict: .* Service default/site"');
  await user.run('troupe delete service second');
});

test('doctor and up name a mounted folder that was replaced, and the next start repairs it', async () => {
  await user.run('rm -r site; mkdir site; echo edited >site/index.html');
  const warning = /\/home\/user\/site was deleted .* run "troupe stop" and "troupe up --detach"/;
  expect((await user.attempt('troupe doctor')).stdout).toMatch(warning);
  expect(await user.run(`${UP} 2>&1`)).toMatch(warning);
  // The next test starts the cluster again, and reads the page.
});

test('a pod reaches a database on the laptop, and one in a Compose project', async () => {
  const before = await address();
  await user.run(
    `node -e "require('net').createServer((socket) => socket.destroy()).listen(5432)" >/dev/null 2>&1 &`,
  );
  writeFileSync(
    `${machine.directory}/compose.yaml`,
    '{ name: shop, services: { db: { image: "base:1", command: [httpd, -f, -p, "5432"] } } }',
  );
  await machine.run(`'${condaProgram('docker-compose')}' up --detach`);
  expect(await user.run(recipe('Reach a database'))).toMatch(/^reached$/m);
  await user.run('troupe delete deployment client');
  expect(await address()).not.toBe(before);
  expect(await user.eventually(PAGE)).toBe('edited');
});

test('the node pulls an image that was pushed to a local registry', async () => {
  const image = await user.run(`docker inspect --format '{{.Config.Image}}' ${name}`);
  await user.run(
    'docker build -t registry:3 -',
    `FROM ${image}
    RUN echo '{ version: 0.1, storage: { inmemory: {} }, http: { addr: ":5000" } }' >/config.yml
    ENTRYPOINT ["docker-registry", "serve", "/config.yml"]`,
  );
  await user.run(
    'docker build -t app:1 -',
    'FROM base:1\nCMD ["sh", "-c", "trap exit TERM; sleep 9999 & wait"]',
  );
  expect(await user.run(recipe('Push to a local registry'))).toMatch(
    /^dropped remembered values: --docker-arg=--network=shop_default$/m,
  );
  await user.run('troupe rollout status deployment/app');
});

test('the cluster stays reachable when its container joins another network, and after a restart', async () => {
  // Docker leads published ports to the first network by name.
  await user.run(`docker network create a-first; docker network connect a-first ${name}`);
  const check = `troupe get nodes && curl -sk -m 3 "$(sed -n 's/.*server: //p' "$(troupe kubeconfig --path)")" && ${PAGE}`;
  await user.eventually(check);
  await user.run(`docker restart ${name}`);
  await user.eventually(check);
});

test('an upgrade keeps the flags and the data of hostPath volumes, even if the container was removed', async () => {
  appendFileSync(`${machine.directory}/package/dist/bin/main.js`, '\n// upgraded\n');
  await expect(user.run(`${UP} --mount .:/other --docker-arg=--memory=4g`)).rejects.toThrow(
    'no flag was changed, because a new container is needed for --mount, --docker-arg',
  );
  expect(await user.run(`${UP} 2>&1`)).toContain('a new container is needed for this version of Troupe');
  const output = await user.run(`troupe stop; docker rm ${name}; ${UP} 2>&1`);
  expect(output).toContain('using remembered flags: --publish, --mount, --docker-arg');
  await user.run(`docker exec ${name} grep -q upgraded /usr/local/bin/troupe`);
  expect(await inPod(`cat ${KEPT_FILES} | xargs`)).toBe('kept kept kept kept');
  expect(await user.eventually(PAGE)).toBe('edited');
  await user.run('troupe rollout restart deployment/app; troupe rollout status deployment/app');
});

test('the files of a container that 0.9.0 created move to the volume, with their owners and links', async () => {
  const { image } = JSON.parse(await user.run('cat .local/state/troupe/dev/troupe-docker.json'));
  const write = `mkdir -p "/srv/old db" /etc/troupe /var/lib/cni; touch /etc/troupe/stale /var/lib/cni/stale
    cd "/srv/old db"; echo old >rows; ln rows hard; ln -s rows soft; chown -R 999:998 .; chmod 700 .
    echo old >/tmp/old; echo old >>/etc/debian_version`;
  await user.run(`troupe stop; docker rm ${name}; mkdir data
    docker run --name ${name} --label dev.troupe.owner=${name} --volume ${name}:/var/lib/troupe ${image} sh -ec '${write}'
    docker network create --internal closed
    ${UP} --mount site:/site --mount data:/data --volume-directory /data/volumes --backup-interval 5s --backup-directory data/backups \
      --docker-arg --network --docker-arg closed --docker-arg=--network=shop_default --docker-arg=--memory=4g`);
  expect(
    await inPod(
      'cd "/node/srv/old db"; stat -c "%a %u:%g" . ../../tmp; stat -c %h hard; cat soft ../../tmp/old',
    ),
  ).toBe('700 999:998\n1777 0:0\n2\nold\nold');
  await inPod(`grep -q old /node/etc/debian_version; cat ${KEPT_FILES}; ${REACH}
    test ! -e /node/etc/troupe/stale; test ! -e /node/var/lib/cni/stale`);
  expect(await user.run(`docker inspect --format '{{.HostConfig.Memory}}' ${name}`)).toBe(
    String(4 * 2 ** 30),
  );
  expect(await user.run('docker image ls localhost/troupe')).not.toContain('-task');
});

test('flags that name a path work below a mount, and the user can read the backups', async () => {
  await user.run('troupe apply -f -', CLAIM);
  await machine.eventually('ls /home/user/data/volumes/*/local-path/*/mine');
  await user.eventually('troupe backup verify "$(ls data/backups/*.backup | head -n 1)"');
  await user.run('troupe stop');
  expect((await user.attempt(`${UP} --forget mount`)).stderr).toMatch(
    /the remembered --\S+-directory \/data\/\w+ is below no --mount/,
  );
});

test('a container whose only network is internal is still reachable', async () => {
  const output = await user.run(`${UP} --docker-arg=--network=closed ${MIRROR_FLAGS} 2>&1`);
  expect(output).toContain(`also joins the network ${name}`);
  expect(output).toMatch(
    /^dropped remembered values: .*--memory=4g, --registry-mirror=localhost:5001=http:\/\/registry:5000$/m,
  );
  expect(await user.eventually(PAGE)).toBe('edited');
});

test('down erases the data of hostPath volumes only with --volumes, and never a mounted folder', async () => {
  await user.run('troupe stop');
  const mounted = () => machine.run('find /home/user/site /home/user/data | sort');
  const before = await mounted();
  expect(await user.run('troupe down --yes 2>&1')).toContain(
    'kept the data of hostPath volumes; erase with "troupe down --volumes"',
  );
  const output = await user.run('troupe down --yes --volumes 2>&1');
  expect(output).toContain('kept the mounted volume ');
  expect(output).toContain(`removed the container and the volume ${name}`);
  expect(await user.run('docker volume ls --quiet')).not.toContain(name);
  expect(await mounted()).toBe(before);
});

test('down removes the volume of a cluster whose pods wrote to no hostPath', async () => {
  await user.run(
    `${UP} --docker ${MIRROR_FLAGS}; troupe create deployment idle --image=busybox -- sleep 3600
    troupe rollout status deployment/idle`,
  );
  expect(await user.run('troupe down --yes 2>&1')).toContain('removed the container and the volume');
});

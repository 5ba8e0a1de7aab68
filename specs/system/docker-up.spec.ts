// `troupe up --docker` under a real dockerd, as on a Mac, and under Podman. The tests of each engine build on each other.
import { readFileSync, writeFileSync } from 'node:fs';
import { ownPackage, tarballOf } from '../../cli/init/own-package.ts';
import { buildBusybox } from '../../lab/registry/images.ts';
import { type Desktop, openDesktop } from '../support/docker/desktop.ts';
import {
  CHECKOUT,
  DOCKER_TIMEOUT_MS,
  type DockerMachine,
  MACHINE,
  MIRROR_FLAGS,
  startDockerMachine,
} from '../support/docker/index.ts';
import { dockerArchive } from '../support/image-archives.ts';
import { kubectl } from '../support/kubectl.ts';

jest.setTimeout(DOCKER_TIMEOUT_MS);

const UP = 'up --detach --wait 5m';
const STATE = '/home/user/.local/state/troupe/dev';
const PAGE = 'curl -fsS -m 3 http://127.0.0.1:8080/';
/** The page has the name of the first pod, and a line for each that was given 7 s to terminate. */
const SERVER = `[ -f index.html ] || hostname >index.html; httpd -h .
  trap '[ -f /slow ] && sleep 7 && echo graceful >>index.html; exit' TERM; sleep 9999 & wait`;
const web = (image: string) => `
{ apiVersion: v1, kind: PersistentVolumeClaim, metadata: { name: data },
  spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } } }
---
{ apiVersion: v1, kind: Service, metadata: { name: web },
  spec: { type: NodePort, selector: { app: web }, ports: [{ port: 80, nodePort: 30080 }] } }
---
{ apiVersion: apps/v1, kind: Deployment, metadata: { name: web }, spec: { selector: { matchLabels: { app: web } }, template: {
  metadata: { labels: { app: web } },
  spec: { volumes: [{ name: data, persistentVolumeClaim: { claimName: data } }], containers: [
    { name: web, image: "${image}", workingDir: /www, command: [sh, -c, ${JSON.stringify(SERVER)}],
      volumeMounts: [{ name: data, mountPath: /www }] } ] } } } }`;

let machine: DockerMachine;
const objects = (engine = 'docker') =>
  machine.run(`${engine} ps --all --format '{{.Names}}'; ${engine} volume ls --quiet`);
const networks = (engine: string) =>
  machine.run(`${engine} network ls --quiet --filter label=dev.troupe.owner`);

/** Resolves to what another container reads from the node port, on the cluster's network and on the default one. */
async function pagesForNeighbours(engine: string): Promise<string[]> {
  const listing = await machine.run(
    `${engine} ps --filter label=dev.troupe.owner --format '{{.Names}} {{.Image}}'`,
  );
  const [name, image] = listing.split(' ');
  const address = await machine.run(
    `${engine} inspect --type container --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' ${name}`,
  );
  const fetch = `${image} -c 'timeout 3 busybox wget -qO- http://${address}:30080/ || echo nothing'`;
  const from = (flags: string) => machine.run(`${engine} run --rm --entrypoint sh ${flags} ${fetch}`);
  return [await from(`--network ${name}`), await from('')];
}

describe('with Docker', () => {
  let user: Desktop;
  let name: string;
  let page: string;
  const failure = async (script: string) => {
    const { exitCode, stderr } = await user.attempt(script);
    expect([exitCode, stderr]).toEqual([1, stderr]);
    return stderr;
  };
  const program = (text: string) => user.run(`cd '${CHECKOUT}'; node --input-type=module`, text);
  const kube = (args: string) => `${kubectl} --kubeconfig ${STATE}/kubeconfig ${args}`;
  /** Evaluates an expression with `js`, the JetStream client of an application. */
  const asApplication = async (folder: string, expression: string) => {
    await user.run(`troupe credential create ${folder} --stream ORDERS --publish orders --nats ${folder}`);
    return program(`import { readFileSync as read } from 'node:fs';
      import { connect, credsAuthenticator } from '@nats-io/transport-node';
      import { jetstream } from '@nats-io/jetstream';
      const { url, creds, ca, inbox_prefix: inboxPrefix } = JSON.parse(read('/home/user/${folder}/context.json'));
      const nats = await connect({ servers: url, inboxPrefix, tls: { caFile: ca }, authenticator: credsAuthenticator(read(creds)) });
      const js = jetstream(nats);
      console.log(${expression});
      await nats.close();`);
  };

  beforeAll(async () => {
    machine = await startDockerMachine();
    user = await openDesktop(machine);
    // The command is that of an installed package, which the upgrade changes.
    writeFileSync(`${machine.directory}/troupe.tgz`, await tarballOf(ownPackage()));
    await machine.run(`tar -xf troupe.tgz; ln -s '${CHECKOUT}/node_modules' .
      ln -sf "$PWD/package/dist/bin/main.js" bin/troupe; chmod +x bin/troupe; docker volume create troupe-dev`);
  });
  afterAll(() => machine?.remove());

  test('a user without access to Docker is told so', async () => {
    const nobody = 'setpriv --reuid 65534 --regid 65534 --clear-groups env HOME=/nonexistent';
    const { stderr } = await machine.attempt(`${nobody} troupe up --docker`);
    expect(stderr).toMatch(/permission denied.*has no access to Docker.*--runtime simulated/s);
  });

  test('a user who omits --docker is pointed to it', async () => {
    expect(await failure('troupe up')).toContain('"troupe up --docker"');
  });

  test('the first use builds the image, and a start that fails leaves nothing else', async () => {
    const error = await failure('DOCKER_DEFAULT_PLATFORM=linux/s390x troupe up --docker --max-replicas many');
    expect(error).toMatch(
      /building the image localhost\/troupe:.*built the image.*\nerror: invalid .*--max-replicas/s,
    );
    expect([await objects(), await networks('docker')]).toEqual(['troupe-dev', '']);
    await user.run(`test ! -e ${STATE}`);
  });

  test('the image has the installed modules, and npm has not run', async () => {
    const image = await user.run("docker image ls --format '{{.Repository}}:{{.Tag}}' localhost/troupe");
    const modules = '/usr/local/lib/node_modules/troupe/node_modules';
    const script = `test ! -e ${modules}/.package-lock.json; cat ${modules}/xstate/package.json`;
    expect(await user.run(`docker run --rm ${image} sh -ec '${script}'`)).toBe(
      readFileSync(`${CHECKOUT}/node_modules/xstate/package.json`, 'utf8').trim(),
    );
  });

  test('it starts a privileged container, which the user reaches only through ports on loopback', async () => {
    await user.run(
      'cat >policy.yaml',
      '{ apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{ level: None }] }',
    );
    const flags = `--publish 8080:30080 ${MIRROR_FLAGS} --max-replicas 6 --audit-nats --audit-policy-file policy.yaml`;
    const output = await user.run(`troupe ${UP} --docker ${flags} 2>&1`);
    expect(output).not.toMatch(/building|\/var\/lib\/troupe\/dev/);
    expect(output).toMatch(/^node troupe-dev: containerd.*^published: 127.0.0.1:8080 to port 30080\/tcp$/ms);
    name = /^docker: privileged container and volume (\S+)$/m.exec(output)![1]!;
    expect((await user.run(`docker port ${name}`)).match(/-> [^:]+/g)).toEqual(Array(3).fill('-> 127.0.0.1'));
    expect(await user.run('whoami; ip route; find /proc /var/lib/docker -mindepth 1')).toBe('user');
    expect(await user.run(`cd ${STATE}; stat -c '%a %n' *`)).toBe(
      '600 admin.creds\n600 context.json\n600 kubeconfig\n600 troupe-docker.json',
    );
  });

  test('an imported image serves a page on the published port', async () => {
    const archive = `${machine.directory}/app.tar`;
    writeFileSync(archive, await dockerArchive(await buildBusybox(machine.directory), ['app:1']));
    await user.run(`docker load <${archive}; docker save app:1 | troupe image import -`);
    await user.run(kube('apply -f -'), web('app:1'));
    page = await user.eventually(PAGE);
    expect(await user.eventually(kube('exec deploy/web -- hostname'))).toBe(page);
    expect(await user.run('troupe get pods -o name')).toBe(`pod/${page}`);
  });

  test('a container on the default network reaches no node port', async () => {
    expect(await pagesForNeighbours('docker')).toEqual([page, 'nothing']);
  });

  test('the NATS context, connect() and the dashboard find the cluster', async () => {
    await user.run('troupe nats context');
    const { url, ca } = JSON.parse(await user.run('cat .config/nats/context/troupe-dev.json'));
    const { hostname, port } = new URL(url);
    // The nats command, unlike nats.js, verifies the host of the URL.
    const output = await program(`import { once } from 'node:events';
      import fs from 'node:fs'; import net from 'node:net'; import tls from 'node:tls';
      import { connect } from 'troupe';
      const socket = net.connect(${port}, '${hostname}');
      await once(socket, 'data');
      await once(tls.connect({ socket, host: '${hostname}', ca: fs.readFileSync('${ca}') }), 'secureConnect');
      for (const options of [{}, { context: 'troupe-dev' }])
        console.log((await (await connect(options)).list('pods')).items[0].metadata.name);
      process.exit();`);
    expect(output).toBe(`${page}\n${page}`);
    const pid = await user.run('troupe dashboard >link 2>&1 & echo $!');
    const link = await user.eventually('grep ^http link');
    const token = /token=([\w-]+)/.exec(link)![1];
    await user.eventually(
      `curl -sN -m 5 -H 'Authorization: Bearer ${token}' ${new URL(link).origin}/api/watch | grep -c ${page}`,
    );
    await user.run(`kill ${pid}`);
  });

  test('the commands for credentials and keys work, and access outlasts them', async () => {
    await user.run('troupe kubeconfig create ada --clusterrole view >ada.yaml');
    expect(await user.run(`${kubectl} --kubeconfig ada.yaml get pods -o name`)).toBe(`pod/${page}`);
    expect(await user.run('troupe token list 2>&1; troupe credential list')).toContain('troupe-dev');
    expect(await user.run('troupe keys rotate all 2>&1')).toMatch(
      /you run: troupe keys retire [a-z -]+ nats$/m,
    );
    await user.run('troupe keys retire all --force; troupe credential revoke admin');
    expect(await user.run(`troupe get pods -o name; ${kube('get pods -o name')}`)).toBe(
      `pod/${page}\npod/${page}`,
    );
    const { checks } = JSON.parse((await user.attempt('troupe doctor -o json')).stdout);
    expect(checks.filter(({ verdict }: { verdict: string }) => verdict === 'missing')).toEqual([]);
    const advised = /troupe [^;]+/.exec(checks.findLast(({ name }: any) => name === 'durability').cure)![0];
    await user.run(advised.replace('FILE', 'advised.backup'));
  });

  test('after a restart of Docker, everything works again without a command', async () => {
    const startedAt = `docker inspect --format '{{.State.StartedAt}}' ${name}`;
    const before = await user.run(startedAt);
    expect(await user.run(`troupe ${UP} --max-replicas 7 2>&1`)).toMatch(
      /restarting the host.*has the new flags/s,
    );
    expect(await user.run(`troupe ${UP} 2>&1`)).not.toContain('a new container');
    expect(await user.run(`echo '# edited' >>policy.yaml; troupe ${UP} 2>&1`)).toContain(
      'a new container is needed for the changes in /home/user/policy.yaml',
    );
    expect(await user.run(startedAt)).toBe(before);
    await machine.run('kill $(cat /run/docker.pid)');
    await user.eventually(`now=$(${startedAt}) && test $now != ${before}`);
    expect(await user.eventually(PAGE)).toBe(page);
    await user.eventually(`troupe get nodes && ${kube('get nodes')}`);
    expect(await user.run(`docker exec ${name} cat /var/lib/troupe/dev/up.json`)).toContain(
      '"maxReplicas": 7',
    );
  });

  test('an upgrade keeps the data, the flags and the ports, and a stop gives a pod its grace period', async () => {
    const file = `${machine.directory}/package/dist/bin/main.js`;
    writeFileSync(file, `${readFileSync(file, 'utf8')}\n// upgraded\n`);
    await user.run(`cp ${STATE}/kubeconfig saved.yaml`);
    expect(await failure(`troupe ${UP} --publish 81 --max-replicas 9`)).toContain(
      'no flag was changed, because a new container is needed for --publish: run "troupe stop" first',
    );
    expect(await user.run(`troupe ${UP} 2>&1`)).toContain('a new container is needed for this version');
    await user.eventually(kube('exec deploy/web -- touch /slow'));
    await user.run('troupe stop');
    expect(await failure('troupe backup dev.backup')).toContain('is not up: run "troupe up --detach" first');
    expect(await failure('troupe up --max-replicas many')).toContain('invalid');
    await user.run(`troupe ${UP} --accept-data-loss`);
    expect(await user.eventually(PAGE)).toBe(`${page}\ngraceful`);
    await user.run(
      `${kubectl} --kubeconfig saved.yaml get nodes; docker exec ${name} grep -c upgraded /usr/local/bin/troupe`,
    );
    expect(await user.run('docker image ls --quiet localhost/troupe | wc -l')).toBe('1');
    expect(await user.run(`docker inspect ${name}`)).not.toContain('accept-data-loss');
  });

  test('a backup restores in place, and the printed command undoes that', async () => {
    await user.run(
      'troupe apply -f -',
      `{ apiVersion: jetstream.troupe.dev/v1, kind: NatsStream, metadata: { name: orders },
      spec: { name: ORDERS, subjects: [orders], storage: file } }`,
    );
    await user.run(kube('wait --for condition=Ready natsstream/orders --timeout 2m'));
    expect(await asApplication('before', "(await js.publish('orders')).seq")).toBe('1');
    expect(await failure('troupe backup policy.yaml')).toContain('it exists and is not a Troupe backup');
    await user.run('umask 077; head -c 32 /dev/urandom | base64 >key');
    expect(await user.run("troupe backup 'my $& backup' --keys --encryption-key-file key")).toMatch(
      / to my \$& backup$/m,
    );
    await user.run("mv 'my $& backup' dev.backup; troupe create configmap later");
    const restore = 'troupe restore dev.backup --encryption-key-file key --yes';
    expect(await failure(restore)).toContain('run "troupe stop" first');
    expect(await user.run(`docker exec ${name} find /run /var/tmp -name '*.file'`)).toBe('');
    const restored = await user.run(`troupe stop --grace-period 0; ${restore} 2>&1`);
    expect(await user.run(`troupe ${UP} >&2; troupe get configmaps`)).not.toContain('later');
    await user.run(
      `troupe stop; ${/^ +(troupe restore .*)/m.exec(restored)![1]} --yes; troupe ${UP}; troupe get configmap later`,
    );
  });

  test('without its state directory, a cluster is named at the next start, and can be recovered', async () => {
    const error = await failure(`rm -r ${STATE}; troupe ${UP} --docker --publish 808 --publish 8080:30080`);
    expect(error).toContain(`an earlier one of ${STATE} is in the volume ${name}`);
    expect(error).toContain('error: port 8080 is in use');
    const reference = readFileSync(`${CHECKOUT}/docs/reference/docker.md`, 'utf8');
    await user.run(`name=${name}\n${/^directory=[^`]+/m.exec(reference)![0]}`);
    await user.run(`troupe ${UP} --publish 8080:30080 --audit-policy-file policy.yaml`);
    expect(await user.eventually(PAGE)).toContain(page);
  });

  test('down keeps persistent volumes unless told otherwise, and removes nothing of the user', async () => {
    expect(await failure('troupe down --volumes')).toMatch(
      /"ORDERS"\nPersistent volumes to erase: "default\/\S+ \(pvc-.*pass --yes/s,
    );
    const output = await user.run(`touch ${STATE}/notes; troupe down --yes 2>&1`);
    expect(output).toMatch(/kept 1 persistent volume .*erase with "troupe down --volumes"/);
    expect(await objects()).toBe(`troupe-dev\n${name}`);
    await user.run(`docker create --name ${name} app:1`);
    expect(await failure('troupe down --yes --volumes')).toContain(
      `Troupe did not create the container ${name}`,
    );
    expect(await user.run(`docker rm ${name} >&2; troupe down --yes --volumes >&2; ls ${STATE}`)).toBe(
      'notes',
    );
    expect(await objects()).toBe('troupe-dev');
  });

  test('the backup restores into a new volume with its keys and streams, and Ctrl-C stops a foreground start', async () => {
    const restore = 'troupe restore dev.backup --docker --encryption-key-file key';
    expect(await failure(restore)).toContain('would not be encrypted');
    expect(await user.run(`${restore} --unencrypted-store`)).toContain('restored the keys');
    const pid = await user.run('troupe up --wait 5m >up.log 2>&1 & echo $!');
    await user.eventually('cat up.log; grep Ctrl-C up.log');
    expect(await user.run('troupe get nodes,deployments -o name')).toBe(
      'node/troupe-dev\ndeployment.apps/web',
    );
    expect(await asApplication('after', "(await js.publish('orders')).seq")).toBe('2');
    await user.run(`kill -INT ${pid}`);
    await user.eventually('grep "the cluster has stopped" up.log');
    expect(await user.run('docker ps --quiet')).toBe('');
  });

  test('a lost volume is reported instead of replaced', async () => {
    await user.run('docker container prune --force; docker volume prune --all --force');
    expect(await failure('troupe up --detach')).toMatch(
      /the volume \S+ of cluster "dev" is missing.*"troupe down"/,
    );
    expect(await user.run(`troupe down --yes >&2; ls ${STATE}`)).toBe('notes');
  });
});

describe("behind a company's CA", () => {
  const user = (script: string) => machine.run('cd /home/user; as-user sh -ec "$(cat)" 2>&1', script);
  const [named, extra] = [5443, 5444].map((port) => `${MACHINE.name}:${port}`);

  beforeAll(async () => {
    machine = await startDockerMachine();
    for (const port of [5443, 5444])
      await machine.run(`/usr/bin/openssl req -x509 -newkey rsa:2048 -nodes -keyout ${port}.key \
          -out /home/user/${port}.crt -subj /CN=company-${port} -addext subjectAltName=DNS:${MACHINE.name}
        REGISTRY_HTTP_ADDR=${MACHINE.address}:${port} REGISTRY_HTTP_TLS_KEY=${port}.key \
          REGISTRY_HTTP_TLS_CERTIFICATE=/home/user/${port}.crt \
          setsid docker-registry serve registry/registry.yml >${port}.log 2>&1 &`);
  });
  afterAll(() => machine?.remove());

  test('pulls trust the ca_file of registries.yaml, and NODE_EXTRA_CA_CERTS', async () => {
    // The pause image needs the first, and busybox the second.
    await user(`echo '{ mirrors: { registry.k8s.io: { endpoint: ["${named}"] }, docker.io: { endpoint: ["${extra}"] } },
        configs: { "${named}": { tls: { ca_file: 5443.crt } } } }' >registries.yaml
      NODE_EXTRA_CA_CERTS=5444.crt troupe ${UP} --docker --private-registry registries.yaml --backup-interval 10s \
        --pause-image registry.k8s.io/pause:3.6`);
    await machine.run('as-user troupe apply -f -', web('busybox'));
    await user('troupe rollout status deployment/web --timeout 2m');
    expect(await user('NODE_EXTRA_CA_CERTS=5444.crt troupe up --detach')).not.toContain('new container');
    expect(await user('NODE_EXTRA_CA_CERTS=5443.crt troupe up --detach')).toContain(
      'a new container is needed for NODE_EXTRA_CA_CERTS',
    );
  });

  test('after all images are pruned, down --volumes builds none, and keeps the backups', async () => {
    const backups = '/var/lib/docker/volumes/*/_data/dev/backups';
    await machine.eventually(`ls ${backups} | grep 'backup$'`);
    const output = await user(
      'troupe stop --grace-period 0; docker system prune --all --force >/dev/null; troupe down --yes --volumes',
    );
    expect(output).not.toContain('building');
    const folder = /^kept the volume's backups.* in (\S+)$/m.exec(output)![1];
    expect(await user(`cd ${folder}; find . -type f ! -path './dev/backups/*'; ls ${STATE} | wc -l`)).toBe(
      '1',
    );
    await user(`troupe backup verify "$(ls ${folder}/dev/backups/*backup | head -n 1)"`);
    expect([await objects(), await networks('docker')]).toEqual(['', '']);
    expect(await user('docker image ls --quiet')).toBe('');
  });
});

describe('with Podman', () => {
  beforeAll(async () => {
    machine = await startDockerMachine('podman');
  });
  afterAll(() => machine?.remove());

  test('a cluster in another directory serves a page, is restored, and is removed', async () => {
    const location = `--directory ${machine.directory}/state`;
    const output = await machine.run(
      `troupe ${UP} --docker --cluster Shop.1 ${location} --publish 8080:30080 ${MIRROR_FLAGS}`,
    );
    expect(output).toContain('podman: privileged container and volume troupe-Shop.1-');
    await machine.run('troupe --context-file state/context.json apply -f -', web('busybox'));
    const page = await machine.eventually(PAGE);
    expect(await pagesForNeighbours('podman')).toEqual([page, 'nothing']);
    await machine.run(
      `troupe backup saved ${location}; troupe stop ${location}; troupe restore saved --yes ${location}`,
    );
    await machine.run(`troupe ${UP} ${location}`);
    expect(await machine.eventually(PAGE)).toBe(page);
    expect(await machine.run(`troupe down --yes ${location} 2>&1`)).toContain(
      `"troupe down --volumes ${location}"`,
    );
    await machine.run(
      `podman system prune --all --force; troupe down --yes --volumes ${location}; test ! -e state`,
    );
    expect([await objects('podman'), await networks('podman')]).toEqual(['', '']);
  });
});

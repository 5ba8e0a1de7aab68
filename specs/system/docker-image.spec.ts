// The image under a real dockerd and Podman. Its containers get neither --init nor --cgroupns.
import { totalmem } from 'node:os';
import {
  CHECKOUT,
  DOCKER_TIMEOUT_MS,
  type DockerMachine,
  MACHINE,
  MIRROR_FLAGS,
  startDockerMachine,
} from '../support/docker/index.ts';
import { addressesIn, servedBy, webManifest } from '../support/docker/web.ts';

jest.setTimeout(DOCKER_TIMEOUT_MS);

/** Its process ignores SIGTERM. */
const TOOL = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 16Mi } } }
---
apiVersion: v1
kind: Pod
metadata: { name: tool }
spec:
  dnsPolicy: Default
  volumes: [{ name: data, persistentVolumeClaim: { claimName: data } }]
  containers:
    - name: tool
      image: busybox
      command: [sleep, '3600']
      resources: { limits: { memory: 64Mi } }
      volumeMounts: [{ name: data, mountPath: /data }]
`;

describe.each(['docker', 'podman'] as const)('under %s', (engine) => {
  let machine: DockerMachine;
  const troupe = `${engine} exec -i server troupe`;
  const start = (name: string, hostname: string, address: number, rest: string) =>
    machine.run(`${engine} run -d --privileged --name ${name} -v ${name}:/var/lib/troupe --hostname ${hostname} \
      --network nodes --ip 172.30.0.${address} ${rest} ${MIRROR_FLAGS}`);
  const startServer = async (hostname: string, address: number) => {
    const options = '-m 3g --pids-limit 1500 -p 127.0.0.1:8080:30080';
    await start('server', hostname, address, `${options} troupe troupe up --listen server:4222 --wait 5m`);
    await machine.eventually(`${engine} logs server >log 2>&1; cat log; grep 'is up' log`);
  };
  const nodes = async () => addressesIn(await machine.run(`${troupe} get nodes -o json`));

  beforeAll(async () => {
    machine = await startDockerMachine(engine);
    // One engine builds from the package, and the other from the clone.
    if (engine === 'docker')
      await machine.run(`npm pack --ignore-scripts --silent '${CHECKOUT}'; tar -xf troupe-*.tgz`);
    await machine.run(`${engine} build -t troupe '${engine === 'docker' ? 'package' : CHECKOUT}'
      ${engine} network create --subnet 172.30.0.0/24 nodes`);
    await startServer('first', 10);
    await machine.run(`${troupe} apply -f -`, `${webManifest(1)}---${TOOL}`);
    await machine.eventually(`${troupe} exec tool -- sh -c 'echo kept >/data/file'`);
  });
  afterAll(() => machine?.remove());

  test('a published port serves a page from a pod, and the start warns only of the single server', async () => {
    await machine.eventually(servedBy(8080, ['first']));
    const log = await machine.run(`${engine} logs server 2>&1`);
    expect(log).toMatch(/durability: .*synced immediately/);
    expect(log.match(/^warning.*/gim)).toEqual([expect.stringContaining('one server only')]);
  });

  test("a pod reads its own memory limit, and the node has the container's limits", async () => {
    const limit = 'cd /sys/fs/cgroup; cat memory.max || cat memory/memory.limit_in_bytes';
    expect(await machine.run(`${troupe} exec tool -- sh -c '${limit}'`)).toBe(String(64 * 2 ** 20));
    expect(await machine.run(`${engine} logs server`)).toMatch(/(3Gi|3145728Ki) memory/);
    const { stderr } = await machine.attempt(
      `${engine} run --rm --privileged --pids-limit 1500 troupe troupe up --system-reserved pid=1501 --wait 1m`,
    );
    expect(stderr).toContain('reservation of 1501 but capacity of 1500');
  });

  test("pods resolve outside names through the engine's resolver, also with dnsPolicy Default", async () => {
    for (const pod of ['tool', 'deployment/web'])
      expect(await machine.run(`${troupe} exec ${pod} -- wget -qO- http://${MACHINE.name}:5000/v2/`)).toBe(
        '{}',
      );
  });

  test('a deleted pod leaves no zombie', async () => {
    await machine.run(`${troupe} delete pod -l app=web`);
    await machine.eventually(servedBy(8080, ['first']));
    await machine.eventually(`${engine} exec server ps -eo stat,comm >processes && ! grep ^Z processes`);
  });

  test.each([
    ['stopped', 'stop -t 120', '0', 11],
    ['killed', 'kill', '137', 12],
  ])(
    'a container that was %s and recreated with another hostname and address keeps its cluster',
    async (how, command, code, address) => {
      expect(await machine.run(`${engine} ${command} server >/dev/null; ${engine} wait server`)).toBe(code);
      await machine.run(`${engine} rm server`);
      await startServer(how, address);
      await machine.eventually(servedBy(8080, ['first']));
      expect(await machine.eventually(`${troupe} exec tool -- cat /data/file`)).toBe('kept');
      expect(await nodes()).toEqual({ first: `172.30.0.${address}` });
    },
  );

  test('a recreated container keeps its node, without a token', async () => {
    const [token] = /troupe1\.\S+/.exec(await machine.run(`${troupe} token create`))!;
    await start('worker', 'second', 20, `-e TROUPE_TOKEN=${token} troupe troupe node --drain`);
    await machine.run(`${troupe} scale deployment/web --replicas 2`);
    await machine.eventually(servedBy(8080, ['first', 'second']));
    await machine.run(`${engine} rm -f worker`);
    await start('worker', 'renamed', 21, 'troupe troupe node --drain');
    await machine.eventually(servedBy(8080, ['first', 'second']));
    expect(await nodes()).toEqual({ first: expect.any(String), second: '172.30.0.21' });
  });

  test("a node of 0.8, which stored no defaults, keeps the machine's memory as its capacity", async () => {
    await machine.run(
      `${engine} exec server rm /var/lib/troupe/dev/node/defaults.json; ${engine} rm -f server`,
    );
    await startServer('first', 13);
    const { status } = JSON.parse(await machine.run(`${troupe} get node first -o json`));
    expect(status.capacity.memory).toBe(`${totalmem() / 1024}Ki`);
  });

  test('a volume image can be mounted on a loop device that the container did not start with', async () => {
    const script = `findmnt --types tmpfs /dev >&2; rm -f /dev/loop[0-9]*
      cd /var/lib/troupe; mkfs.ext4 -q image 8M >&2
      sh /usr/local/lib/node_modules/troupe/setup/entrypoint.sh mount -o loop image /mnt; ls /mnt; umount /mnt`;
    expect(await machine.run(`${engine} run --rm --privileged troupe sh -ec '${script}'`)).toBe('lost+found');
  });

  test('without --privileged, the start fails and names the flag', async () => {
    const { exitCode, stderr } = await machine.attempt(`${engine} run --rm troupe`);
    expect(stderr).toContain('--privileged');
    expect(exitCode).toBe(1);
  });
});

// A developer's machine: Debian 13 with systemd, cgroup v2, AppArmor and a running Docker. Each test removes its cluster.
import { readFileSync } from 'node:fs';
import { webManifest } from '../support/docker/web.ts';
import { DEBIAN_13 } from '../support/emulated-debian.ts';
import {
  EMULATED_MS,
  type EmulatedMachine,
  GUEST_MIRROR,
  startEmulatedMachine,
} from '../support/emulated-machine.ts';

jest.setTimeout(EMULATED_MS);

/** RootlessKit gives its own namespace the address of `GUEST_MIRROR`, so the machine maps this one to it. */
const MIRROR = '198.51.100.1';
const FLAGS = `--wait 10m --registry-mirror _default=http://${MIRROR}:5000`;

/** Prints its AppArmor profile, the status of a child that it terminates, and its memory limit, which it then exceeds. */
const LIMITED_POD = `
apiVersion: v1
kind: Pod
metadata: { name: limited }
spec:
  restartPolicy: Never
  containers:
    - name: limited
      image: busybox
      securityContext: { allowPrivilegeEscalation: false }
      resources: { limits: { memory: 32Mi } }
      command:
        - sh
        - -c
        - |
          echo "profile: $(cat /proc/self/attr/current)"
          /bin/sleep 20 & sleep 2; kill $!; wait $!; echo "child: $?"
          echo "limit: $(cat /sys/fs/cgroup/memory.max)"
          sleep 2; dd if=/dev/zero of=/dev/null bs=64M count=1
`;
const LIMITED_RESULT = new RegExp(`^child: 143$.*^limit: ${32 * 2 ** 20}\n.*OOMKilled`, 'ms');

const repeated = (command: string) =>
  `left=40; until ${command}; do left=$((left - 1)); [ $left != 0 ] || exit 1; sleep 10; done`;
const fetchPage = (port: number) => repeated(`curl -fsS -m 5 127.0.0.1:${port}`);

/** A script that starts a web server on NodePort 30080, and prints how the limited pod has run. */
const runPods = (troupe: string) => `${troupe} apply -f - < /opt/pods.yaml
  ${repeated(`${troupe} get pod limited -o yaml | grep -E 'phase: (Failed|Succeeded)'`)}
  ${troupe} logs limited; ${troupe} get pod limited`;

let machine: EmulatedMachine;

const write = (file: string, text: string) => machine.run(`cat > ${file} <<'END'\n${text}\nEND`);

beforeAll(async () => {
  machine = await startEmulatedMachine(DEBIAN_13);
  await write('/opt/pods.yaml', `${webManifest(1)}---${LIMITED_POD}`);
  await machine.run(`for chain in OUTPUT PREROUTING; do
    iptables -t nat -A $chain -d ${MIRROR} -j DNAT --to ${new URL(GUEST_MIRROR).hostname}; done`);
  // Docker's policy also drops the packets of every container of Podman.
  await machine.run('for side in -i -o; do iptables -I DOCKER-USER $side podman+ -j ACCEPT; done');
});

afterAll(() => machine?.remove());

test('the machine has systemd, cgroup v2, AppArmor 4, and a Docker that drops forwarded packets', async () => {
  expect(await machine.run('cat /etc/debian_version')).toMatch(/^13\./);
  expect(await machine.run('apparmor_parser --version')).toContain('version 4.');
  expect(await machine.run('systemctl is-active apparmor docker')).toBe('active\nactive');
  expect(
    await machine.run("docker info -f '{{.CgroupDriver}} {{.CgroupVersion}} {{.SecurityOptions}}'"),
  ).toMatch(/^systemd 2 .*apparmor/);
  expect(await machine.run('iptables -S FORWARD')).toContain('-P FORWARD DROP');
});

test('the demo runs real containers beside Docker, and leaves the machine unchanged', async () => {
  const rules = await machine.run('iptables -S');
  const output = await machine.run('troupe demo');
  expect(output).toContain("images are built from Debian's packages");
  expect(output).toContain('the file is still there');
  expect(output).toContain('the machine is unchanged');
  expect(output).not.toMatch(/rule (left|gone)/);
  expect(await machine.run('iptables -S')).toBe(rules);
});

test('under AppArmor, a pod without privilege escalation signals its own processes, although crun is installed', async () => {
  try {
    const output = await machine.run(`crun --version; troupe up --detach ${FLAGS}; ${runPods('troupe')}`);
    expect(output).toContain('profile: cri-containerd.apparmor.d (enforce)');
    expect(output).toMatch(LIMITED_RESULT);
  } finally {
    await machine.run('troupe down --yes');
  }
});

test.each([
  ['podman', ''],
  ['docker', '--cgroupns host'],
  ['docker', ''],
])('the image serves a page and enforces a memory limit under %s %s', async (engine, options) => {
  try {
    await machine.run(`${engine} run -d --privileged --name node --hostname ${engine} -m 2g ${options} \
        -p 127.0.0.1:8081:30080 troupe troupe up ${FLAGS}
      (${repeated(`${engine} logs node 2>&1 | grep 'is up'`)}) || { ${engine} logs node; false; }`);
    const troupe = `${engine} exec -i node troupe`;
    expect(await machine.run(runPods(troupe))).toMatch(LIMITED_RESULT);
    expect(await machine.run(fetchPage(8081))).toMatch(new RegExp(`^${engine}$`, 'm'));
    const node = JSON.parse(await machine.run(`${troupe} get node ${engine} -o json`));
    expect(node.status.capacity.memory).toMatch(/^(2Gi|2097152Ki)$/);
  } finally {
    await machine.run(`${engine} rm --force --volumes node`);
  }
});

test("the guide's recipe runs pods without root, and starts them again in a new shell", async () => {
  const guide = readFileSync('docs/guides/rootless.md', 'utf8');
  const [openShell, start] = guide.match(/(?<=```sh\n).*?(?=\n```)/gs)!;
  await write('/opt/open-shell', openShell!);
  /** Types the commands into the shell, which stays open until the page has been fetched from outside. */
  const inShell = async (before: string, after: string) => {
    const awaitPage = repeated('grep . /tmp/page');
    await write('/opt/typed', `set -e\n${start} ${FLAGS}\n${before}\n${awaitPage}\n${after}`);
    return machine.run(`rm -f /tmp/page; (${fetchPage(8080)}) > /tmp/page 2> /dev/null &
      runuser --login user --command 'sh /opt/open-shell' < /opt/typed`);
  };
  const first = await inShell(runPods('troupe'), 'troupe stop');
  expect(first).toMatch(LIMITED_RESULT);
  expect(first).toMatch(/^emulated$/m);
  expect(await inShell('', 'troupe down --yes')).toMatch(/^emulated$/m);
  expect(await machine.run('find /home/user/.local/state/rootless -type f')).toBe('');
});

test("the sandbox guide's unit keeps a sandbox through a deploy and a crash", async () => {
  const guide = readFileSync('docs/guides/sandbox.md', 'utf8');
  const [unit] = guide.match(/(?<=```ini\n).*?(?=\n```)/s)!;
  await write(
    '/etc/systemd/system/sandboxes.service',
    unit!
      .replace('/usr/bin/node', await machine.run('command -v node'))
      .replace('[Service]', `$&\nEnvironment=MIRROR=${GUEST_MIRROR}`),
  );
  const inSandbox = async (script: string) => {
    const request = repeated(`curl -fs localhost:8080/ada -d '${script}'`);
    return JSON.parse(await machine.run(`(${request}) || { journalctl -u sandboxes; false; }`)).stdout;
  };
  try {
    await machine.run(`cd /opt/sandboxes; ${/^cp .*/m.exec(guide)![0]}; systemctl enable --now sandboxes`);
    const pid = await inSandbox('echo kept >file; /bin/sleep 9999 >/dev/null 2>&1 & printf $!');
    for (const command of ['restart', 'kill --kill-whom=main --signal=KILL']) {
      await machine.run(`systemctl ${command} sandboxes`);
      expect(await inSandbox(`cat file /proc/${pid}/comm /sys/fs/cgroup/memory.max`)).toBe(
        `kept\nsleep\n${256 * 2 ** 20}\n`,
      );
    }
    expect((await machine.run('journalctl -u sandboxes')).match(/(?<=Failed with result ')[\w-]+/g)).toEqual([
      'signal',
    ]);
  } finally {
    await machine.run(
      'systemctl disable --now sandboxes; troupe down --yes --volumes --directory /var/lib/sandboxes',
    );
  }
});

// A node on a machine whose FORWARD chain drops by default and gets more rules later, and whose kernel lacks
// NFT_FIB_INET. A network namespace is a host outside.
import { writeFileSync } from 'node:fs';
import { buildBusybox } from '../../lab/registry/images.ts';
import { dockerArchive } from '../support/image-archives.ts';
import { type IsolatedMachine, MIRROR, startIsolatedMachine } from '../support/isolated-machine.ts';

jest.setTimeout(240_000);

/** Refuses `fib` in a table of the family inet, and whatever matches the file `lacks`. */
const NFT = `#!/bin/sh
case " $* " in *" -f - "*) ;; *) exec /run/nft "$@" ;; esac
rules=$(cat)
if printf '%s\\n' "$rules" | awk -v lacks="$(cat /run/lacks)" \\
  '/^(add )?(table|rule) / { inet = / inet / } (inet && /fib /) || $0 ~ lacks { hit = 1 } END { exit !hit }'; then
  echo 'Error: Could not process rule: No such file or directory' >&2; exit 1
fi
printf '%s\\n' "$rules" | /run/nft "$@"
`;
const TROUPE = 'troupe --context-file state/context.json';
const OUTSIDE = '192.0.2.2';
const OTHER_JUMP = '-A FORWARD -m comment --comment "Troupe pod network" -j troupe000000000-forward';

let machine: IsolatedMachine;

const apply = (object: object) => machine.run(`${TROUPE} apply -f -`, JSON.stringify(object));
const get = (address: string) => `busybox timeout 2 busybox wget -qO /dev/null http://${address}/hosts`;
const fromPod = (address: string) => `${TROUPE} exec client -- ${get(address)}`;
const forward = async () => (await machine.run('iptables -S FORWARD')).split('\n').slice(1);
const doctor = (name: string) =>
  machine.run(`troupe doctor --directory state | grep -A1 -E '^\\S+ +${name} '`);
const podOf = (name: string, container: object) => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, labels: { app: name } },
  spec: {
    terminationGracePeriodSeconds: 0,
    containers: [{ name, command: ['busybox', 'httpd', '-f', '-h', '/etc'], ...container }],
  },
});

beforeAll(async () => {
  machine = await startIsolatedMachine();
  writeFileSync(`${machine.directory}/nft-wrapper`, NFT, { mode: 0o755 });
  await machine.run(`echo nothing >/run/lacks; cp $(command -v nft) /run/nft; mount --bind nft-wrapper $(command -v nft)
    ip netns add outside; ip link add lan type veth peer eth0 netns outside
    ip address add 192.0.2.1/24 dev lan; ip link set lan up; ip route add default via ${OUTSIDE}
    ip -n outside address add ${OUTSIDE}/24 dev eth0; ip -n outside link set eth0 up
    ip netns exec outside busybox httpd -h /etc; iptables -P FORWARD DROP
    troupe up --detach --wait 200s --node n1 --directory state --registry-mirror ${MIRROR}`);
  await apply(podOf('client', { image: 'busybox' }));
  await machine.eventually(fromPod(OUTSIDE));
});
afterAll(async () => {
  await machine?.attempt('troupe down --yes --directory state');
  await machine?.remove();
});

test("a rule that is appended after the start decides first, and another node's jump stays last", async () => {
  const [jump] = await forward();
  const rule = `-A FORWARD -s 10.244.0.0/16 -d ${OUTSIDE}/32 -j DROP`;
  await machine.run(`iptables ${rule}; iptables -N troupe000000000-forward`);
  await machine.eventually('iptables -S FORWARD | tail -n 1 | grep troupe');
  expect((await machine.attempt(fromPod(OUTSIDE))).exitCode).not.toBe(0);
  expect(await forward()).toEqual([rule, jump]);
  // The node refills its chain at its next check.
  const chain = jump!.split(' ').at(-1);
  await machine.run(`iptables ${rule.replace('-A', '-D')}; iptables ${OTHER_JUMP}; iptables -F ${chain}`);
  await machine.eventually(`iptables -S ${chain} | grep ACCEPT`);
  expect(await forward()).toEqual([jump, OTHER_JUMP]);
  await machine.run(fromPod(OUTSIDE));
});

test('doctor notices a final REJECT, and its commands let pods through', async () => {
  await machine.run('iptables -P FORWARD ACCEPT; iptables -A FORWARD -m comment --comment last -j REJECT');
  const found = await doctor('firewall');
  expect(found).toMatch(/^warning .* FORWARD has a rule that drops or rejects/i);
  await machine.run(/nft insert .*/.exec(found)![0]);
  expect(await doctor('firewall')).toMatch(/^ok /);
  await machine.run(fromPod(OUTSIDE));
});

test('doctor names the option that the kernel lacks', async () => {
  expect(await doctor('nftables')).toMatch(/^ok /);
  await machine.run('echo numgen >/run/lacks');
  const found = await doctor('nftables').finally(() => machine.run('echo nothing >/run/lacks'));
  expect(found).toContain('the kernel lacks CONFIG_NFT_NUMGEN: Services do not work');
  expect(await machine.run('nft list tables')).not.toContain('trial');
});

test('a pod starts once its image is imported, and only its node passes its NetworkPolicy', async () => {
  await apply({
    apiVersion: 'networking.k8s.io/v1',
    kind: 'NetworkPolicy',
    metadata: { name: 'closed' },
    spec: { podSelector: { matchLabels: { app: 'closed' } }, policyTypes: ['Ingress', 'Egress'] },
  });
  writeFileSync(
    `${machine.directory}/late.tar`,
    await dockerArchive(await buildBusybox(machine.directory), ['late:1']),
  );
  await apply(podOf('closed', { image: 'late:1' }));
  await machine.eventually(`${TROUPE} get pod closed | grep ImagePullBackOff`);
  await machine.run(`${TROUPE} image import late.tar`);
  await machine.eventually(`${TROUPE} get pod closed | grep Running`);
  const { podIP } = JSON.parse(await machine.run(`${TROUPE} get pod closed -o json`)).status;
  await machine.eventually(get(podIP));
  const linkLocal = /fe80:[\w:]+/.exec(await machine.run(`${TROUPE} exec closed -- busybox ip address`));
  const ping = `${TROUPE} exec client -- busybox ping -c 1 -W 1 ${linkLocal![0]}%eth0`;
  const denied = [fromPod(podIP), `${TROUPE} exec closed -- ${get(OUTSIDE)}`, ping];
  const results = await Promise.all(denied.map((script) => machine.attempt(script)));
  expect(results.map(({ exitCode }) => exitCode === 0)).toEqual([false, false, false]);
  await machine.run(`${TROUPE} delete networkpolicy closed`);
  for (const script of denied) await machine.eventually(script);
  expect(await machine.run('nft list tables')).not.toMatch(/policy|isolation/);
});

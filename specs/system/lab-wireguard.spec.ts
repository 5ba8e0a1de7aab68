// Runs docs/guides/wireguard.md on three lab machines, and then docs/guides/https.md on that cluster. The machines have
// no internet access or systemd, so the spec provides the images, and starts the tunnel and the members itself.
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { serveImages } from '../../lab/machines/images.ts';
import { addressIn, registryUrl, SWITCH } from '../../lab/machines/plan.ts';
import { type BareLab, startBareLab } from '../support/bare-lab.ts';
import { until } from '../support/real-cluster.ts';
import { step } from '../support/steps.ts';
import { pushTraefik } from '../support/traefik.ts';

jest.setTimeout(600_000);

const MACHINES = ['n1', 'n2', 'n3'];
/** acme.spec.ts runs the section on automatic certificates. */
const GUIDES = ['wireguard', 'https']
  .map((name) => readFileSync(`docs/guides/${name}.md`, 'utf8'))
  .join('')
  .replace(/^## Get certificates automatically.*?(?=^## )/ms, '');
const blocks = [...GUIDES.matchAll(/^```(?:sh|ini)\n(.*?)^```$/gms)].map(([, text]) => text!);
const unused = new Set(blocks);
/** Machines exchange nothing but WireGuard's packets and requests for the sites, so all else must use the tunnel. */
const FIREWALL = `nft 'table ip outside { chain input { type filter hook prerouting priority raw;
  iifname != "eth0" accept; udp dport 51820 accept; tcp dport { 80, 443 } ip daddr 203.0.113.0/24 accept;
  tcp sport { 80, 443, 5000 } ip saddr 203.0.113.0/24 accept; drop; }; }'`;

let home: string;
let lab: BareLab;
let token = '';

function block(text: string): string {
  const found = blocks.find((one) => one.includes(text))!;
  unused.delete(found);
  return found;
}

function shell(machine: string, script: string): Promise<string> {
  const adapted = script
    .replace(/^apt-get .*/m, 'mount -t tmpfs -o mode=700 tmpfs /etc/wireguard')
    .replace('systemctl enable --now wg-quick@', 'wg-quick up ')
    .replace(/203\.0\.113\.(\d+)/g, (_, last) => addressIn(lab.plan.segments[0]!, Number(last)))
    .replace('--systemd', `--detach --wait 240s --registry-mirror ${registryUrl(lab.plan)}`)
    .replace('troupe1.eyJ…', token)
    .replace('$EXAMPLES', resolve('examples'));
  return lab.shell(machine, adapted);
}

/** Runs the block that has this text, on the machines that its first line names, or on n1. */
async function run(text: string, edit = (script: string) => script): Promise<string> {
  const script = edit(block(text));
  let output = '';
  for (const machine of /^# On .*/.exec(script)?.[0].match(/n\d/g) ?? ['n1'])
    output += await shell(machine, script);
  return output;
}

const untilSucceeds = (machine: string, script: string) =>
  until(script, () => shell(machine, script).catch(() => undefined), 60_000);

beforeAll(async () => {
  home = mkdtempSync('/tmp/troupe-wireguard-');
  lab = await startBareLab(home);
  // conda-forge's Node.js puts an openssl without a configuration on the PATH.
  symlinkSync('/usr/bin/openssl', join(home, 'bin/openssl'));
  await serveImages(lab.plan, ['nginx'], () => {});
  await pushTraefik(lab.plan);
});

afterAll(async () => {
  expect(await lab?.remove().finally(() => rmSync(home, { recursive: true }))).toEqual([]);
});

step('three members form a cluster through the tunnel', async () => {
  const keys = (await run('wg genkey')).split('\n');
  for (const machine of MACHINES) {
    const swapped: Record<string, string> = { 1: machine[1]!, [machine[1]!]: '1' };
    const configuration = block('[Interface]')
      .replace(/(?<=10\.8\.0\.|113\.1|OF_N)\d/g, (digit) => swapped[digit] ?? digit)
      .replace(/PUBLIC_KEY_OF_N(\d)/g, (_, digit) => keys[digit - 1]!);
    await shell(machine, `echo '${configuration}' > /etc/wireguard/wg0.conf; ${FIREWALL}`);
  }
  await run('wg-quick@');
  token = /TROUPE_TOKEN=(\S+)/.exec(await run('member invite'))![1]!;
  await run('--node-ip 10.8.0.2');
  await run('--node-ip 10.8.0.3');
  expect((await run('get nodes')).match(/10\.8\.0\.\d/g)).toEqual(['10.8.0.1', '10.8.0.2', '10.8.0.3']);
});

step('Traefik serves each host name with its own certificate, at both sorts of address', async () => {
  for (const text of ['traefik.yaml', 'pool=', 'externalIPs']) await run(text);
  for (const site of ['shop', 'blog']) {
    const named = (script: string) => script.replaceAll('shop', site);
    for (const text of ['openssl', 'kind: Ingress']) await run(text, named);
    for (const last of [100, 11, 12, 13])
      expect(await shell(SWITCH, named(block('curl')).replace('.100', `.${last}`))).toContain(
        'Welcome to nginx',
      );
  }
  expect(await shell('n1', 'curl -sI -H Host:shop.example.com http://203.0.113.12/a')).toContain(
    'Location: https://shop.example.com/a',
  );
  expect(await shell('n1', 'curl -sk -H Host:other.example.com https://203.0.113.12/')).toBe(
    '404 page not found\n',
  );
});

step('a renewed certificate is served without a restart', async () => {
  await run('openssl', (script) => script.replace(/^troupe .*/m, ''));
  await run('--dry-run');
  expect(await run('curl')).toContain('Welcome to nginx');
  expect([...unused]).toEqual([]);
});

test('pods on two machines exchange full-sized packets, and see their own addresses', async () => {
  const { items } = JSON.parse(await shell('n1', 'troupe get pods -o json'));
  const [server] = items;
  const client = items.find(({ spec }: any) => spec.nodeName !== server.spec.nodeName);
  const inPod = ({ metadata }: any, script: string) =>
    shell('n1', `troupe exec ${metadata.name} -- sh -c '${script}'`);
  await inPod(server, 'head -c 300000 /dev/zero > /usr/share/nginx/html/large');
  expect(await inPod(client, `timeout 20 wget -qO- http://${server.status.podIP}/large | wc -c`)).toBe(
    '300000\n',
  );
  expect(await shell('n1', `troupe logs ${server.metadata.name} | grep /large`)).toContain(
    `${client.status.podIP} `,
  );
});

test("a node says which node's pods it cannot reach, until the firewall is opened", async () => {
  await shell('n3', 'nft insert rule ip outside input udp dport 4789 drop');
  const message =
    'Cannot reach the pods of n3 (VXLAN to 10.8.0.3): UDP port 4789 must be open in both directions';
  expect(await untilSucceeds('n1', 'troupe get events -A | grep "PodsUnreachable.*node/n1"')).toContain(
    message,
  );
  expect(await untilSucceeds('n1', 'troupe why node/n1 | grep -A3 PodNetworkUnavailable')).toContain(
    'pods of n3',
  );
  await shell('n3', 'nft delete table ip outside');
  expect(await untilSucceeds('n1', 'troupe describe node n1 | grep PodsReachable')).toMatch(
    /PodNetworkUnavailable +False/,
  );
});

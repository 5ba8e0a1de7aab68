// The choice of proxy mode, and the commands that the IPVS adapter runs, in order, against a fake machine. specs/kernel
// tests the result in a real kernel.
import { IpvsPacketRules } from '../../../../drivers/network/ipvs/real-rules.ts';
import { type ProxyChoice, selectPacketRules } from '../../../../drivers/network/packet-rules.ts';
import { portRoute, routesById } from '../../../support/port-routes.ts';

const BRIDGE = 'troupe0123456ab';
const OWN = '10.244.1.0/24';
const targets = [{ ip: '10.244.1.2', port: 8080, isLocal: true }];
const web = routesById([portRoute('web', { clusterIP: '10.96.0.20', targets })]);

/** A fake machine with canned output by command line. Any other command fails. */
class FakeMachine {
  readonly outputs: Record<string, string> = {
    'cat /proc/net/ip_vs': '',
    'ipvsadm --version': 'ipvsadm v1.31',
    'ipvsadm -L -n': '',
    'ipvsadm -R': '',
    'ipvsadm -L --timeout': 'Timeout (tcp tcpfin udp): 432000 120 300\n',
    'nft -f -': '',
    'ip -batch -': '',
    'ip -j -4 address show': JSON.stringify([{ ifname: 'eth0', addr_info: [{ local: '192.0.2.1' }] }]),
    'ip link add trou0123456abvs type dummy': '',
    'ip -j link show type dummy': JSON.stringify([{ ifname: 'trou0123456abvs', ifindex: 7 }]),
    'ip link show dev trou0123456abvs': '7: trou0123456abvs: <BROADCAST>\n',
  };
  /** The stderr of `ipvsadm -R`, which exits with 0 even on errors. */
  restoreStderr = '';
  /** Each program that received input, with the first line of that input. */
  readonly inputs: string[] = [];

  readonly run = async (program: string, args: readonly string[], input?: string) => {
    const line = [program, ...args].join(' ');
    if (line.startsWith('cat /proc/sys/net/ipv4/'))
      return { exitCode: 0, stdout: '1\n1\n1\n1\n', stderr: '' };
    if (input !== undefined) this.inputs.push(`${program}: ${input.split('\n')[0]}`);
    const stdout = this.outputs[line];
    const stderr = line === 'ipvsadm -R' ? this.restoreStderr : '';
    return { exitCode: stdout === undefined ? 1 : 0, stdout: stdout ?? '', stderr };
  };
}

let machine: FakeMachine;
let rules: IpvsPacketRules;

beforeEach(() => {
  machine = new FakeMachine();
  rules = new IpvsPacketRules({ bridge: BRIDGE, scheduler: 'lc', run: machine.run });
});

test('writes the owned set, IPVS, the filter and the address in that order, and skips unchanged rules', async () => {
  await rules.reconcile(OWN, web);
  expect(machine.inputs).toEqual([
    `nft: add table ip ${BRIDGE}-services`,
    'ipvsadm: -A -t 10.96.0.20:80 -s lc',
    `nft: add table ip ${BRIDGE}-services`,
    'ip: address add 10.96.0.20/32 dev trou0123456abvs',
  ]);
  machine.inputs.length = 0;
  await rules.reconcile(OWN, new Map(web));
  expect(machine.inputs).toEqual([]);
});

test("reports a line that ipvsadm rejects, and rereads the kernel's state on the next sync", async () => {
  machine.restoreStderr = 'Service not defined\n';
  await expect(rules.reconcile(OWN, web)).rejects.toMatchObject({
    code: 'SETUP',
    message: 'ipvsadm rejected the Service rules: Service not defined',
  });
  machine.restoreStderr = '';
  // The first line was applied, and the second was not.
  machine.outputs['ipvsadm -L -n'] = 'TCP  10.96.0.20:80 lc\n';
  machine.inputs.length = 0;
  await rules.reconcile(OWN, web);
  expect(machine.inputs[1]).toBe('ipvsadm: -a -t 10.96.0.20:80 -r 10.244.1.2:8080 -m -w 1');
});

test('deletes the UDP conntrack entries of Services that were removed while the agent was down', async () => {
  const flow = (to: string, port: number) =>
    `udp 17 29 src=192.0.2.9 dst=${to} sport=47 dport=${port} src=10.244.1.9 dst=192.0.2.9 sport=53 dport=47 mark=0\n`;
  const owned = 'elements = { 10.96.0.7 . udp . 53, 192.0.2.1 . udp . 30053, 10.96.0.20 . tcp . 80 }';
  machine.outputs[`nft -n list set ip ${BRIDGE}-services virtual-services`] = owned;
  machine.outputs['conntrack -L -p udp'] = [
    flow('10.96.0.7', 53),
    flow('192.0.2.1', 30_053),
    flow('9.9.9.9', 53),
  ].join('');
  const run = jest.fn(machine.run);
  await new IpvsPacketRules({ bridge: BRIDGE, scheduler: 'lc', run }).reconcile(OWN, web);
  const deletions = run.mock.calls.filter(([program, [first]]) => program === 'conntrack' && first === '-D');
  expect(deletions.map(([, args]) => args.slice(3).join(' '))).toEqual([
    '--orig-dst 10.96.0.7 --orig-port-dst 53 --reply-src 10.244.1.9',
    '--orig-dst 192.0.2.1 --orig-port-dst 30053 --reply-src 10.244.1.9',
  ]);
});

test('detects external changes to IPVS, the nftables table or the addresses', async () => {
  const addresses = [
    { ifname: 'eth0', addr_info: [{ local: '192.0.2.1' }] },
    { ifname: 'trou0123456abvs', addr_info: [{ local: '10.96.0.20' }] },
  ];
  const intact = {
    'ip -j -4 address show': JSON.stringify(addresses),
    'ipvsadm -L -n': 'TCP  10.96.0.20:80 lc\n  -> 10.244.1.2:8080    Masq    1      4          2\n',
    [`nft list table ip ${BRIDGE}-services`]: 'a table',
  };
  for (const [line, changed] of [
    ['ipvsadm -L -n', ''],
    [`nft list table ip ${BRIDGE}-services`, 'another table'],
    ['ip -j -4 address show', JSON.stringify(addresses.slice(0, 1))],
  ] as const) {
    Object.assign(machine.outputs, intact);
    await rules.reconcile(OWN, web);
    expect(await rules.isIntact()).toBe(true);
    machine.outputs[line] = changed;
    expect(await rules.isIntact()).toBe(false);
  }
});

test('adds node ports for a new node address without reporting the rules as damaged', async () => {
  const address = (...ips: string[]) =>
    JSON.stringify([{ ifname: 'eth0', addr_info: ips.map((local) => ({ local })) }]);
  await rules.reconcile(OWN, routesById([portRoute('web', { nodePort: 30_080, targets })]));
  machine.outputs['ip -j -4 address show'] = address('192.0.2.1', '192.0.2.7');
  machine.outputs['ipvsadm -L -n'] =
    'TCP  192.0.2.1:30080 lc\n  -> 10.244.1.2:8080    Masq    1      0          0\n';
  machine.inputs.length = 0;
  expect(await rules.isIntact()).toBe(true);
  expect(machine.inputs).toContain('ipvsadm: -A -t 192.0.2.7:30080 -s lc');
});

const twoDevices = [
  { ifname: 'trou999999999vs', ifindex: 5 },
  { ifname: 'trou0123456abvs', ifindex: 7 },
];

test('refuses a second node on the same machine, because the IPVS table is shared', async () => {
  machine.outputs['ip -j link show type dummy'] = JSON.stringify(twoDevices);
  await expect(rules.reconcile(OWN, web)).rejects.toThrow(
    'another node on this machine proxies Services with ip_vs, whose table is shared. Fix: use --proxy-mode nftables',
  );
});

describe('proxy mode selection', () => {
  const choose = async (choice: ProxyChoice) => {
    const {
      rules: chosen,
      description: leader,
      isAsRequested,
    } = await selectPacketRules({
      bridge: BRIDGE,
      run: machine.run,
      ...choice,
    });
    return [chosen.constructor.name, leader, isAsRequested];
  };

  beforeEach(() => {
    // The IPVS device does not exist yet.
    delete machine.outputs['ip link show dev trou0123456abvs'];
  });

  test.each<[ProxyChoice, string, string]>([
    [{}, 'IpvsPacketRules', 'ip_vs (rr)'],
    [{ mode: 'nftables' }, 'RealPacketRules', 'nftables'],
    [{ scheduler: 'sh' }, 'IpvsPacketRules', 'ip_vs (sh)'],
    [{ mode: 'ipvs' }, 'IpvsPacketRules', 'ip_vs (rr)'],
  ])('with ip_vs in the kernel, %j selects %s', async (choice, ...expected) => {
    expect(await choose(choice)).toEqual([...expected, true]);
  });

  test.each<[string, string, (answers: Record<string, string>) => void]>([
    [
      'the kernel has no ip_vs',
      'boot one with CONFIG_IP_VS, or use --proxy-mode nftables',
      (answers) => delete answers['cat /proc/net/ip_vs'],
    ],
    [
      'another node on this machine proxies Services with ip_vs, whose table is shared',
      'use --proxy-mode nftables for one of them',
      (answers) => Object.assign(answers, { 'ip -j link show type dummy': JSON.stringify(twoDevices) }),
    ],
  ])(
    'falls back to nftables when %s, and rejects an explicit ipvs mode with a fix',
    async (why, fix, arrange) => {
      arrange(machine.outputs);
      expect(await choose({})).toEqual(['RealPacketRules', `nftables (${why})`, true]);
      expect(await choose({ scheduler: 'sh' })).toEqual(['RealPacketRules', `nftables (${why})`, false]);
      await expect(choose({ mode: 'ipvs' })).rejects.toMatchObject({
        code: 'SETUP',
        message: `Cannot proxy Services with ip_vs: ${why}. Fix: ${fix}`,
      });
    },
  );

  test('uses IPVS only on request when another program has virtual services', async () => {
    machine.outputs['ipvsadm -L -n'] = 'FWM  7 rr\n';
    const why = 'another program on this machine uses ip_vs';
    expect(await choose({})).toEqual(['RealPacketRules', `nftables (${why})`, true]);
    expect(await choose({ mode: 'ipvs' })).toEqual(['IpvsPacketRules', 'ip_vs (rr)', true]);
  });
});

// The firewall checks of `troupe doctor`, on output from nft 1.0.6 and iptables 1.8.9.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { NODE_FILE } from '../../../actors/node/agent/registration/node-checkpoint.ts';
import type { ComputerProbe } from '../../../daemon/checks/check.ts';
import { firewallChecks, ownChainOf } from '../../../daemon/checks/firewall-checks.ts';

const PODS = '10.244.0.0/16';
const OK_CHECKS = [{ name: 'firewall', verdict: 'ok', found: 'no policy drops pod traffic' }];

/** A fake machine with the output of each command line. Any other command is not installed. */
function machine(outputs: Readonly<Record<string, string>>, legacyTables?: string): ComputerProbe {
  return {
    read: async (path: string) => (path === '/proc/net/ip_tables_names' ? legacyTables : undefined),
    run: async (program: string, args: readonly string[]) => {
      const stdout = outputs[[program, ...args].join(' ')];
      return { exitCode: stdout === undefined ? 127 : 0, stdout: stdout ?? '', stderr: '' };
    },
  } as unknown as ComputerProbe;
}

const META =
  '{"metainfo": {"version": "1.0.6", "release_name": "Lester Gooch #5", "json_schema_version": 1}}';
const json = (...objects: string[]) => `{"nftables": [${[META, ...objects].join(', ')}]}\n`;

function baseChain(familyAndTable: string, name: string, hook: string, policy: string): string {
  const [family, table] = familyAndTable.split(' ');
  const named = `"family": "${family}", "table": "${table}", "name": "${name}", "handle": 1`;
  return `{"chain": {${named}, "type": "filter", "hook": "${hook}", "prio": 0, "policy": "${policy}"}}`;
}

/** A rule in the form that iptables-nft creates. */
function rule(chain: string, verdict: string, ...matches: string[]): string {
  const expr = [...matches, '{"counter": {"packets": 0, "bytes": 0}}', verdict].join(', ');
  return `{"rule": {"family": "ip", "table": "filter", "chain": "${chain}", "handle": 4, "expr": [${expr}]}}`;
}

const ACCEPT = '{"accept": null}';
const CONNTRACK = '{"xt": {"type": "match", "name": "conntrack"}}';
const jump = (target: string) => `{"jump": {"target": "${target}"}}`;
const matchPrefix = (field: string, addr = '10.244.0.0', len = 16) =>
  `{"match": {"op": "==", "left": {"payload": {"protocol": "ip", "field": "${field}"}}, "right": {"prefix": {"addr": "${addr}", "len": ${len}}}}}`;

/** A machine whose table `ip filter` has these rules and a drop policy on FORWARD. */
function machineWithDropPolicy(...rules: string[]): ComputerProbe {
  const chains = [
    baseChain('ip filter', 'FORWARD', 'forward', 'drop'),
    baseChain('ip filter', 'INPUT', 'input', 'accept'),
  ];
  return machine({
    'nft -j list chains': json(...chains),
    'nft -j list table ip filter': json(...chains, ...rules),
    'iptables-nft -S FORWARD': '-P FORWARD DROP\n',
  });
}

test("warns about Docker's FORWARD drop policy, and passes once the suggested rules exist", async () => {
  const docker = [
    rule('FORWARD', jump('DOCKER-USER')),
    rule(
      'FORWARD',
      ACCEPT,
      '{"match": {"op": "==", "left": {"meta": {"key": "oifname"}}, "right": "docker0"}}',
      CONNTRACK,
    ),
  ];
  expect(await firewallChecks(machineWithDropPolicy(...docker))).toEqual([
    {
      name: 'firewall',
      verdict: 'warning',
      found: `ip filter FORWARD has a drop policy, and no rule accepts all traffic from and to ${PODS}: pods and Services may be unreachable`,
      cure: `nft insert rule ip filter FORWARD ip saddr ${PODS} accept && nft insert rule ip filter FORWARD ip daddr ${PODS} accept`,
    },
  ]);
  const [from, to] = [
    rule('FORWARD', ACCEPT, matchPrefix('saddr')),
    rule('DOCKER-USER', ACCEPT, matchPrefix('daddr', '10.0.0.0', 8)),
  ];
  expect(await firewallChecks(machineWithDropPolicy(from, to, ...docker))).toEqual(OK_CHECKS);
  expect((await firewallChecks(machineWithDropPolicy(from, ...docker)))[0]!.cure).toBe(
    `nft insert rule ip filter FORWARD ip daddr ${PODS} accept`,
  );
});

test.each([
  ['accepts only part of the pod CIDR', [rule('FORWARD', ACCEPT, matchPrefix('saddr', '10.244.1.0', 24))]],
  ['has an additional condition', [rule('FORWARD', ACCEPT, matchPrefix('saddr'), CONNTRACK)]],
  ['is in a chain that forwarded packets skip', [rule('INPUT', ACCEPT, matchPrefix('saddr'))]],
  ['drops the traffic', [rule('FORWARD', '{"drop": null}', matchPrefix('saddr'))]],
])('still warns when the only source rule %s', async (_title, rules) => {
  const [check] = await firewallChecks(
    machineWithDropPolicy(...rules, rule('FORWARD', ACCEPT, matchPrefix('daddr'))),
  );
  expect(check!.cure).toBe(`nft insert rule ip filter FORWARD ip saddr ${PODS} accept`);
});

test("suggests ufw commands for ufw's INPUT and FORWARD drop policies", async () => {
  const chains = [
    baseChain('ip filter', 'INPUT', 'input', 'drop'),
    baseChain('ip filter', 'FORWARD', 'forward', 'drop'),
  ];
  const jumps = [
    rule('ufw-before-forward', ACCEPT, CONNTRACK),
    rule('ufw-before-forward', jump('ufw-user-forward')),
    rule('FORWARD', jump('ufw-before-forward')),
    rule('INPUT', jump('ufw-user-input')),
  ];
  const ufw = (...rules: string[]) =>
    firewallChecks(
      machine({
        'nft -j list chains': json(...chains),
        'nft -j list table ip filter': json(...chains, ...jumps, ...rules),
      }),
    );
  expect((await ufw()).map(({ cure }) => cure)).toEqual([
    `ufw allow from ${PODS}`,
    `ufw route allow from ${PODS} && ufw route allow to ${PODS}`,
  ]);
  const allowed = [
    rule('ufw-user-input', ACCEPT, matchPrefix('saddr')),
    rule('ufw-user-forward', ACCEPT, matchPrefix('saddr')),
    rule('ufw-user-forward', ACCEPT, matchPrefix('daddr')),
  ];
  expect(await ufw(...allowed)).toEqual(OK_CHECKS);
});

test("checks a user's own inet table, and ignores IPv6 tables", async () => {
  const chains = [
    baseChain('inet mine', 'forwarding', 'forward', 'drop'),
    baseChain('ip6 filter', 'FORWARD', 'forward', 'drop'),
  ];
  const outputs = { 'nft -j list chains': json(...chains), 'nft -j list table inet mine': json(chains[0]!) };
  expect((await firewallChecks(machine(outputs))).map(({ cure }) => cure)).toEqual([
    `nft insert rule inet mine forwarding ip saddr ${PODS} accept && nft insert rule inet mine forwarding ip daddr ${PODS} accept`,
  ]);
});

test('checks iptables-legacy, which nft does not show, only if its filter table exists', async () => {
  const policies = '-P INPUT ACCEPT\n-P FORWARD DROP\n-P OUTPUT ACCEPT\n-N DOCKER-USER\n';
  const rules =
    '-A FORWARD -j DOCKER-USER\n-A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT\n';
  const outputs = { 'nft -j list chains': json(), 'iptables-legacy -S': `${policies}${rules}` };
  expect(await firewallChecks(machine(outputs, 'nat\n'))).toEqual(OK_CHECKS);
  const [check] = await firewallChecks(machine(outputs, 'nat\nfilter\n'));
  expect(check).toMatchObject({
    verdict: 'warning',
    found: expect.stringMatching(/^iptables-legacy FORWARD has a drop policy, /),
    cure: `iptables-legacy -I FORWARD -s ${PODS} -j ACCEPT && iptables-legacy -I FORWARD -d ${PODS} -j ACCEPT`,
  });
  const fixed = `${policies}-A FORWARD -d ${PODS} -j ACCEPT\n-A FORWARD -s ${PODS} -j ACCEPT\n${rules}`;
  expect(await firewallChecks(machine({ ...outputs, 'iptables-legacy -S': fixed }, 'filter\n'))).toEqual(
    OK_CHECKS,
  );
});

describe('with an accept policy', () => {
  const xt = (type: string, name: string) => `{"xt": {"type": "${type}", "name": "${name}"}}`;
  const [REJECT, DROP, RETURN] = [xt('target', 'REJECT'), '{"drop": null}', '{"return": null}'];
  const chain = baseChain('ip filter', 'FORWARD', 'forward', 'accept');
  const check = (rules: string[], listing = '-P FORWARD ACCEPT\n') =>
    firewallChecks(
      machine({
        'nft -j list chains': json(chain),
        'nft -j list table ip filter': json(chain, ...rules),
        'iptables-nft -S': listing,
      }),
      PODS,
      { name: 'own', isEnabled: true },
    );
  const accepts = ['saddr', 'daddr'].map((field) => rule('FORWARD', ACCEPT, matchPrefix(field)));

  test.each([
    ['REJECT', [rule('FORWARD', REJECT)]],
    ['DROP with a comment', [rule('FORWARD', DROP, xt('match', 'comment'))]],
    ['log and reject', [rule('FORWARD', '{"reject": null}', '{"log": null}')]],
    ['DROP in another chain', [rule('FORWARD', jump('last')), rule('last', DROP)]],
    ['DROP before the accepts', [rule('FORWARD', DROP), ...accepts]],
    ["DROP, which the node's jump is about to follow", [rule('FORWARD', jump('own')), rule('FORWARD', DROP)]],
    [
      'DROP after an accept for another interface',
      [rule('FORWARD', jump('zone'), CONNTRACK), rule('zone', ACCEPT), rule('FORWARD', DROP)],
    ],
  ])('notices a final %s', async (_title, rules) => {
    expect(await check(rules)).toMatchObject([
      {
        verdict: 'warning',
        found: expect.stringMatching(/^ip filter FORWARD has a rule that drops or rejects /),
        cure: expect.stringContaining('nft insert rule ip filter FORWARD ip saddr'),
      },
    ]);
    expect(await check([...accepts, ...rules])).toEqual(OK_CHECKS);
  });

  test.each([
    ['a DROP with a condition', [rule('FORWARD', DROP, CONNTRACK)]],
    ['a final LOG', [rule('FORWARD', xt('target', 'LOG'))]],
    [
      'a DROP that a RETURN can skip',
      [rule('FORWARD', jump('sub')), rule('sub', RETURN, CONNTRACK), rule('sub', DROP)],
    ],
  ])('passes %s', async (_title, rules) => {
    expect(await check(rules)).toEqual(OK_CHECKS);
  });

  test('asks iptables about a rule whose target an older nft does not name', async () => {
    const listing =
      '-A FORWARD -m comment --comment "all -j else" -j REJECT --reject-with icmp-host-prohibited';
    expect(await check([rule('FORWARD', '{"xt": null}')], listing)).toMatchObject([{ verdict: 'warning' }]);
  });

  test('notices a final REJECT in INPUT of iptables-legacy', async () => {
    const outputs = {
      'nft -j list chains': json(),
      'iptables-legacy -S': '-P INPUT ACCEPT\n-A INPUT -j REJECT\n',
    };
    expect(await firewallChecks(machine(outputs, 'filter\n'))).toMatchObject([
      { cure: `iptables-legacy -I INPUT -s ${PODS} -j ACCEPT` },
    ]);
  });

  test("suggests firewall-cmd for firewalld's table", async () => {
    const own = baseChain('inet firewalld', 'filter_FORWARD', 'forward', 'accept');
    const firewalld = (...rules: string[]) =>
      firewallChecks(
        machine({
          'nft -j list chains': json(own),
          'nft -j list table inet firewalld': json(own, ...rules, rule('filter_FORWARD', '{"reject": null}')),
        }),
      );
    expect((await firewalld())[0]!.cure).toBe(
      `firewall-cmd --permanent --zone=trusted --add-source=${PODS} && firewall-cmd --reload`,
    );
    const zone = [rule('filter_FORWARD', jump('trusted'), matchPrefix('saddr')), rule('trusted', ACCEPT)];
    expect(await firewalld(...zone)).toEqual(OK_CHECKS);
  });
});

test('reports nothing without nft, iptables or permissions', async () => {
  expect(await firewallChecks(machine({}))).toEqual([]);
  expect(await firewallChecks(machine({}, 'filter\n'))).toEqual([]);
});

test.each([
  ['a new node', undefined, /the node adds the chain/],
  ['a new node', true, /may be unreachable$/],
  ['a node of 0.8', undefined, /may be unreachable.* --no-disable-forward-chain/],
  ['a node of 0.8', false, /the node adds the chain/],
])('%s with disableForwardChain %s is told %s', async (node, disableForwardChain, found) => {
  const directory = mkdtempSync('/tmp/troupe-firewall-');
  mkdirSync(`${directory}/node/agent`, { recursive: true });
  if (node === 'a node of 0.8') writeFileSync(`${directory}/node/agent/${NODE_FILE}`, '');
  const chain = ownChainOf(directory, { disableForwardChain });
  rmSync(directory, { recursive: true });
  expect((await firewallChecks(machineWithDropPolicy(), PODS, chain))[0]!.found).toMatch(found);
});

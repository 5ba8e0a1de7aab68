// What each flag does to a running computer. A flag without a row here fails the spec, so none is ignored.
import { mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import { join } from 'node:path';
import { Command } from 'commander';
import { upSettings } from '../../../cli/commands/up.ts';
import { COMMANDS } from '../../../cli/table.ts';
import { lostWithServer } from '../../../cli/up/nats-restart.ts';
import { mergeFlags } from '../../../cli/up/remembered-flags.ts';
import { checkCanChange, hasNewFlags } from '../../../daemon/change-flags.ts';
import { buildClusterPlan, checkPlan } from '../../../daemon/start.ts';
import { type ClusterPlan, statePaths } from '../../../daemon/state/state-directory.ts';
import { planSteps } from '../../../daemon/supervision/plan-steps.ts';
import { applicationSigner, newSeeds } from '../../../messaging/nats/trust.ts';

const root = mkdtempSync(join(os.tmpdir(), 'troupe-flags-'));
const paths = statePaths(join(root, 'state'));
afterAll(() => rmSync(root, { recursive: true }));

function file(name: string, text: string): string {
  writeFileSync(join(root, name), text, { mode: 0o600 });
  return join(root, name);
}

const NODE_IP = '192.0.2.1';
// The flag must name an address of this computer.
jest
  .spyOn(os, 'networkInterfaces')
  .mockReturnValue({ eth0: [{ family: 'IPv4', address: NODE_IP } as never] });
afterAll(() => jest.restoreAllMocks());

const BACKUPS = '--backup-interval 1h';
const AUDIT = `--audit-log-path ${root}/audit.log`;
const POLICY = file('policy', '{ apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{ level: None }] }');
const accountFlags = () => `--nats-account ${applicationSigner(newSeeds()).account} --nats-signing-key /a`;
const SIGNER = accountFlags();

/** By outcome. A row has the new flag, after the flags with which the cluster runs and a bar. */
const ROWS: Record<string, readonly string[]> = {
  'reload backups': [
    BACKUPS,
    `${BACKUPS} | --backup-retention 3`,
    `${BACKUPS} | --backup-directory /backups`,
    `${BACKUPS} | --backup-repository-config /restic.env`,
    `${BACKUPS} | --backup-keys`,
    `${BACKUPS} | --no-backup-streams`,
  ],
  'stop backups': ['--backup-interval 0'],
  'start backups': ['--backup-interval 0 | --forget backup-interval'],
  'reload host': [
    '--api-listen 192.0.2.1',
    '--tls-san api.example.com',
    AUDIT,
    '--audit-nats',
    `${AUDIT} | --audit-log-maxsize 5`,
    `${AUDIT} | --audit-log-maxbackup 2`,
    `${AUDIT} | --audit-policy-file ${POLICY}`,
  ],
  'restart host': [
    '--history-retention 2h',
    '--history-max-bytes 1Gi',
    '--fact-retention 1h',
    '--replicas 1',
    '--max-replicas 5',
    '--max-cluster-pods 50',
    '--terminated-pod-gc-threshold 5',
    '--node-monitor-grace-period 90s',
    '--node-eviction-rate 0.5',
    '--load-balancer-pool 192.0.2.0/28',
    accountFlags(),
    `${SIGNER} | --nats-signing-key /b`,
  ],
  'restart node': [
    '--cri-socket /cri.sock | --disable-network-policy',
    '--registry-mirror docker.io=http://192.0.2.1',
    '--max-pods 50',
    '--pod-max-pids 100',
    '--eviction-hard memory.available<1Gi',
    '--eviction-pressure-transition-period 1m',
    '--system-reserved cpu=100m',
    '--kube-reserved cpu=100m',
    '--container-log-max-size 1Mi',
    '--container-log-max-files 3',
    `--containerd-config ${file('containerd.toml', '')}`,
    `--private-registry ${file('registries.yaml', 'mirrors: {}')}`,
    '--pause-image example.com/pause:1',
    '--image-gc-high-threshold 90',
    '--image-gc-low-threshold 50',
    `--volume-directory ${root}/volumes`,
    '--secrets-on-disk',
    '--node-label zone=a',
    `--node-ip ${NODE_IP}`,
    '--proxy-mode ipvs',
    '--ipvs-scheduler lc',
    '--disable-forward-chain',
    '--metrics-port 0',
  ],
  'restart nats-server': [
    '--no-sync-always',
    '--websocket-listen 192.0.2.1',
    '--listen 192.0.2.1 | --leafnode-port 7422',
  ],
  'restart nats-server, restart host, restart node': ['--listen 192.0.2.1'],
  // The command warns that the taint applies only to a new Node.
  '': ['--node-taint a=b:NoSchedule', '--sync-always', '--node n1', '--runtime containerd'],
  'cannot change while the cluster runs': ['--node n2', '--cri-socket /cri.sock'],
  'is fixed when the cluster is created': [
    '--api-only',
    '--cluster-cidr 10.1.0.0/16',
    '--service-cluster-ip-range 10.2.0.0/16',
    '--service-node-port-range 31000-32000',
  ],
  'belongs to a cluster with the containerd runtime': ['--runtime simulated'],
};

/** They are no settings of a process. specs/system/up-flags.spec.ts has those that a running cluster refuses. */
const OF_THE_COMMAND = `detach directory forget wait yes supervise systemd join token token-file name drain
  accept-data-loss encryption-key-file nats-keys docker publish mount docker-arg`.split(/\s+/);

async function declared(name: string): Promise<Command> {
  const command = new Command(name).exitOverride();
  (await COMMANDS.find((row) => row.name === name)!.load()).command.declare(command);
  return command;
}

async function planOf(line: string, previous?: ClusterPlan): Promise<ClusterPlan> {
  const command = await declared('up');
  command.parseOptions(line.split(' ').filter(Boolean));
  const { flags, saved } = mergeFlags(command.opts(), previous);
  const settings = { ...upSettings(flags, previous, paths.directory), flags: saved };
  const options = { directory: paths.directory, cluster: 'dev', node: flags.node ?? 'n1', settings };
  return JSON.parse(JSON.stringify(buildClusterPlan(options, previous)));
}

function outcome(before: ClusterPlan, after: ClusterPlan): string {
  checkPlan(paths, after, before);
  checkCanChange(paths, before, after);
  return planSteps(before, after)
    .map(({ action, part }) => `${action} ${part}`)
    .join(', ');
}

const rows = Object.entries(ROWS).flatMap(([expected, lines]) =>
  lines.map((line) => ({
    expected,
    given: line.split('| ').at(-1)!,
    running: /^(.*)\|/.exec(line)?.[1] ?? '',
  })),
);

test.each(['up', 'node', 'host'])('every flag of %s has a row', async (name) => {
  const bare = (flag: string) => flag.replace(/^--(no-)?/, '');
  const known = [...OF_THE_COMMAND, ...rows.map(({ given }) => bare(given.split(' ')[0]!))];
  const flags = (await declared(name)).options.map(({ long }) => bare(long!));
  expect(flags.filter((flag) => !known.includes(flag))).toEqual([]);
});

test('each flag changes only the parts that read it, or is refused with the reason', async () => {
  for (const { running, given, expected } of rows) {
    const before = await planOf(running);
    const after = await planOf(given, before);
    expect([given, hasNewFlags(before, after)]).toEqual([given, true]);
    if (/^(start|stop|restart|reload|$)/.test(expected))
      expect([given, outcome(before, after)]).toEqual([given, expected]);
    else expect(() => outcome(before, after)).toThrow(expected);
  }
});

test('the same flags change nothing, whether they are given again or remembered', async () => {
  for (const { running, given } of rows) {
    const plan = await planOf(given, await planOf(running));
    for (const again of [await planOf(given, plan), await planOf('', plan)])
      expect([given, hasNewFlags(plan, again), planSteps(plan, again)]).toEqual([given, false, []]);
  }
});

test.each(['--private-registry', '--containerd-config'])(
  'an edit of the file of %s restarts the agent',
  async (flag) => {
    const path = file('edited', flag === '--private-registry' ? 'mirrors: {}' : '');
    const before = await planOf(`${flag} ${path}`);
    utimesSync(path, 1, 1);
    const after = await planOf('', before);
    expect([hasNewFlags(before, after), outcome(before, after)]).toEqual([true, 'restart node']);
  },
);

test("a restart loses the user's messages that are only in that server's memory", () => {
  const stream = (name: string, holders: string[], { storage = 'memory', messages = 1 } = {}) =>
    ({ account: 'Cluster', name, holders, config: { storage }, state: { messages } }) as never;
  const streams = [
    stream('HERE', ['a']),
    stream('ELSEWHERE', ['b']),
    stream('REPLICATED', ['a', 'b']),
    stream('EMPTY', ['a'], { messages: 0 }),
    stream('FILE', ['a'], { storage: 'file' }),
    stream('KV_troupe_dev_leases', ['a']),
  ];
  expect(lostWithServer(streams, 'a').map(({ name }) => name)).toEqual(['HERE']);
});

test('a joined computer changes only its own process, and gains the others as a member', async () => {
  const member = await planOf('--listen 192.0.2.1');
  const joined = (role: 'host' | 'node', plan: ClusterPlan): ClusterPlan => ({
    ...plan,
    privateServer: false,
    joined: { role, name: 'n1' },
  });
  const [before, after] = [await planOf(''), await planOf('--max-pods 50 --audit-nats')];
  expect(outcomeOf(joined('node', before), joined('node', after))).toEqual(['restart node']);
  expect(outcomeOf(joined('host', before), joined('host', after))).toEqual(['reload host']);
  expect(outcomeOf(joined('node', before), member)).toEqual([
    'start nats-server',
    'start host',
    'restart node',
    'start backups',
  ]);
});

const outcomeOf = (before: ClusterPlan, after: ClusterPlan) =>
  planSteps(before, after).map(({ action, part }) => `${action} ${part}`);

// How the flags of one start carry over to the next.
import { Command } from 'commander';
import { command as host } from '../../../cli/commands/host.ts';
import { command as node } from '../../../cli/commands/node.ts';
import { command as up } from '../../../cli/commands/up.ts';
import { mergeFlags } from '../../../cli/up/remembered-flags.ts';
import { parseSettings, type SettingFlags } from '../../../cli/up/settings.ts';
import type { ClusterPlan } from '../../../daemon/state/state-directory.ts';
import { currentPlan } from '../../../migrations/state-directory/plan.ts';

function parse(line: string, { declare }: Pick<typeof up, 'declare'> = up): SettingFlags {
  const command = new Command('up').exitOverride();
  declare(command);
  return command.parse(line.split(/\s+/).filter(Boolean), { from: 'user' }).opts();
}

const savedAfter = (...lines: string[]) =>
  lines.reduce((flags, line) => mergeFlags(parse(line), { flags } as ClusterPlan).saved, {});

test('flags are inherited, overridden, turned off and forgotten one by one', () => {
  const first = '--sync-always --node a --max-replicas 5';
  expect(savedAfter(first, '--node b', '')).toEqual({ syncAlways: true, node: 'b', maxReplicas: '5' });
  expect(savedAfter(first, '--no-sync-always --forget max-replicas', '')).toEqual({
    syncAlways: false,
    node: 'a',
  });
  expect(() => parse('--forget wait')).toThrow('not a remembered flag');
});

test('--no-sync-always is a change for a cluster that syncs by default, and --sync-always is not', () => {
  const changed = (line: string) => mergeFlags(parse(line), { flags: {} } as ClusterPlan).changed;
  expect(['', '--sync-always', '--no-sync-always'].map(changed)).toEqual([[], [], ['--no-sync-always']]);
});

test.each([
  ['--node-label a=1,b=2 --tls-san x', '--node-label b=2 --node-label c=3', ['--node-label=a=1']],
  ['--node-label a=1 --node a', '--node b', []],
  ['--node-label a=1', '--forget node-label --node-label b=2', []],
  [
    '--registry-mirror _default=http://m:5000 --registry-mirror https://ada:se,cret@n/secret?secret',
    '--registry-mirror localhost:5001=http://registry:5000',
    ['--registry-mirror=_default=http://m:5000', '--registry-mirror=https://***@n/***'],
  ],
])('after "%s", "%s" drops %j', (first, second, dropped) => {
  expect(mergeFlags(parse(second), { flags: savedAfter(first) } as ClusterPlan).dropped).toEqual(dropped);
});

test('one-shot flags, secrets and defaults are not saved', () => {
  expect(savedAfter('-d --wait 1s --accept-data-loss --encryption-key-file k --directory d')).toEqual({});
  for (const role of [host, node]) expect(mergeFlags(parse('join --token t', role)).saved).toEqual({});
});

test('recovers equivalent flags from a saved plan that has only settings', () => {
  const flags = parse(`--api-listen [fd00::1]:6443 --replicas 3 --cri-socket /a --registry-mirror http://a
    --container-log-max-size 1Mi --container-log-max-files 3 --pod-max-pids 9 --image-gc-high-threshold 90
    --eviction-hard pid.available<5% --eviction-pressure-transition-period 1m --kube-reserved cpu=1
    --system-reserved memory=1Gi --proxy-mode ipvs --ipvs-scheduler rr --node-monitor-grace-period 5s
    --node-eviction-rate 3 --service-cluster-ip-range 10.97.0.0/16 --service-node-port-range 31000-31999
    --load-balancer-pool 192.0.2.0/28`);
  const settings = parseSettings(flags, 'up', 'simulated');
  const recovered = mergeFlags(
    {},
    currentPlan({ ...settings, node: 'a', syncAlways: true } as ClusterPlan, 'unused'),
  ).flags;
  expect(parseSettings(recovered, 'up', 'simulated')).toEqual(settings);
  expect(recovered).toMatchObject({ node: 'a', syncAlways: true, runtime: 'simulated' });
});

test.each(['0', '1.5', 'many'])('rejects --max-cluster-pods %s', (maxClusterPods) => {
  expect(() => parseSettings({ maxClusterPods }, 'up', 'simulated')).toThrow('must be a positive integer');
});

test('--terminated-pod-gc-threshold takes a count, or 0', () => {
  const limitsOf = (text: string) =>
    parseSettings(parse(`--terminated-pod-gc-threshold=${text}`), 'up', 'simulated').clusterLimits;
  expect(['0', '5'].map(limitsOf)).toEqual([{ terminatedPodThreshold: 0 }, { terminatedPodThreshold: 5 }]);
  for (const text of ['-1', '1.5', ''])
    expect(() => limitsOf(text)).toThrow('must be a non-negative integer');
});

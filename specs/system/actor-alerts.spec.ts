// The alert rules of the package, run by promtool on the series that an app reports.
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { defineKind } from 'troupe/actors';
import { createMachine } from 'xstate';
import { metricsOf } from '../../library/actors/tier.ts';
import { Projections } from '../../library/projection/projections.ts';
import { meteredService } from '../support/growth/service.ts';
import { expectRulesPass } from '../support/prometheus.ts';

const RULES = resolve('examples/monitoring/actor-alerts.yaml');
const ALERTS = {
  TroupeActorsFailed: /sort="failed"/,
  TroupeWorkKeepsFailing: /sort="failing"/,
  TroupeActorsStuck: /sort="stuck"/,
  TroupeDeadLetters: /sort="deadLetter"/,
  TroupeTimersOverdue: /sort="overdue"/,
  TroupeWritesFailing: /store_writes_failing/,
  TroupeRecordsLost: /store_lost_bytes/,
  TroupeKindUnserved: /sort="unserved"/,
  TroupeProjectionRefusesActors: /projection_refused/,
  TroupeUpgradeSlow: /upgrade_in_progress/,
  TroupeUpgradeIncomplete: /upgrade_skipped/,
};

/** Only `alert` fires after 35 minutes of these samples, and nothing fires in the first half minute. */
function scenario(samples: (readonly [series: string, value: string])[], alert?: string) {
  const expr = 'count by (alertname) (ALERTS{alertstate="firing"})';
  return {
    name: alert ?? 'healthy',
    interval: '30s',
    input_series: samples.map(([series, value]) => ({
      series,
      values: value.includes('x') ? value : `${value}+0x80`,
    })),
    promql_expr_test: [
      { expr, eval_time: '30s', exp_samples: [] },
      { expr, eval_time: '35m', exp_samples: alert ? [{ labels: `{alertname="${alert}"}`, value: 1 }] : [] },
    ],
  };
}

test('each alert fires for its sort of failure, and none for a healthy app', async () => {
  const release = (context: object) => defineKind({ kind: 'Order', machine: createMachine({ context }) });
  const { run, start, stop, replicas, world } = meteredService();
  // The gauges of an upgrade exist from the second release on.
  await run(start([release({})]).then(stop));
  await run(start([release({ cents: 0 })]));
  const options = { world: world('projector'), cluster: 'dev', credential: undefined };
  const projections = new Projections({ ...options, inTime: (work) => work });
  await run(
    (await projections.start(release({ cents: 0 }), { name: 'sql', prune() {} }, () => {})).caughtUp(),
  );
  const text = await run(
    metricsOf([replicas[0]!.replica, projections], Promise.resolve({ live: true, ready: true })),
  );
  const lines = text.matchAll(
    /^(troupe_(?:failures|ready|shards|store_\w+|index_repairs_total|upgrade_\w+|projection_\w+)\b\S*) (\d+)$/gm,
  );
  const healthy = [...lines].map(([, series, value]) => [series!, value!] as const);
  const changed = (pattern: RegExp, to: string) =>
    healthy.map(([series, value]) => [series, pattern.test(series) ? to : value] as const);
  // promtool's clock starts at 0.
  const expiryIn = (days: number) =>
    ['troupe_dead_letters_expiry_timestamp_seconds{resource="orders"}', String(days * 86_400)] as const;
  const tests = [
    scenario([...healthy, expiryIn(15)]),
    scenario([...healthy, expiryIn(13)], 'TroupeDeadLettersExpiring'),
    scenario(changed(/projection_lag/, '301'), 'TroupeProjectionLags'),
    scenario([], 'TroupeNoReplicas'),
    scenario(changed(/troupe_ready/, '0'), 'TroupeReplicaNotReady'),
    scenario(changed(/fault="missing"/, '0x10 1x70'), 'TroupeIndexRepaired'),
    ...Object.entries(ALERTS).map(([alert, pattern]) => scenario(changed(pattern, '3'), alert)),
  ];
  expect(tests.map(({ name }) => name).sort()).toEqual([...alertsIn(RULES), 'healthy'].sort());
  expectRulesPass(RULES, tests);
});

test('each alert of a cluster fires for its fault, and none for a passing one', () => {
  const rules = resolve('examples/monitoring/cluster-alerts.yaml');
  const problem = (condition: string) => `troupe_node_problem{node="n1",condition="${condition}"}`;
  const ready = 'troupe_node_ready{node="n1"}';
  const crashing = 'troupe_container_crash_looping{namespace="shop",pod="web",container="main"}';
  const started = 'troupe_process_start_time_seconds{instance="n1"}';
  const overdue = 'troupe_backup_overdue_seconds{instance="h1",location="directory"}';
  const tests = [
    scenario([
      [ready, '1x64 0x5'],
      [problem('DNSUnavailable'), '_x69 1x1'],
      [crashing, '_x50 1x4 stale'],
      [started, '1x60 2x5 3x10'],
      [overdue, '600'],
    ]),
    scenario([[ready, '0']], 'TroupeNodeNotReady'),
    scenario([[problem('DNSUnavailable'), '1']], 'TroupeNodeDNSFailing'),
    scenario([[problem('SharesUnavailable'), '1']], 'TroupeNodeShareHung'),
    scenario([[problem('DiskPressure'), '1']], 'TroupeNodeProblem'),
    scenario([[crashing, '1x3 stale _x3 '.repeat(10).trim()]], 'TroupePodCrashLooping'),
    scenario([[started, '0+30x80']], 'TroupeProcessRestarting'),
    scenario([[overdue, '3601']], 'TroupeBackupOverdue'),
  ];
  expect(tests.map(({ name }) => name).sort()).toEqual([...alertsIn(rules), 'healthy'].sort());
  expectRulesPass(rules, tests);
});

function alertsIn(rules: string): string[] {
  return [...readFileSync(rules, 'utf8').matchAll(/alert: (\w+)/g)].map(([, name]) => name!);
}

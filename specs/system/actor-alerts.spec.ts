// The alert rules of the package, run by promtool on the series that an app reports.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { defineKind } from 'troupe/actors';
import { createMachine } from 'xstate';
import { metricsOf } from '../../library/actors/tier.ts';
import { Projections } from '../../library/projection/projections.ts';
import { meteredService } from '../support/growth/service.ts';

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
  await run((await projections.start(release({ cents: 0 }), { name: 'sql' }, () => {})).caughtUp());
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
  const shipped = [...readFileSync(RULES, 'utf8').matchAll(/alert: (\w+)/g)].map(([, name]) => name);
  expect(tests.map(({ name }) => name).sort()).toEqual([...shipped, 'healthy'].sort());
  const directory = mkdtempSync(join(tmpdir(), 'troupe-alerts-'));
  try {
    const file = join(directory, 'tests.yaml');
    writeFileSync(file, JSON.stringify({ rule_files: [RULES], evaluation_interval: '30s', tests }));
    const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' });
    expect({ status, output: stdout + stderr }).toEqual({
      status: 0,
      output: expect.stringContaining('SUCCESS'),
    });
  } finally {
    rmSync(directory, { recursive: true });
  }
});

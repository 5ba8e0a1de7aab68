// `troupe sim check` as a whole: several findings at once, replays, acceptances and report formats.
import { readFileSync } from 'node:fs';
import { terminalReport } from '../../cli/sim/check-terminal.ts';
import { replay } from '../../lab/index.ts';
import { checkOutcome } from '../../lab/reports/check-outcome.ts';
import { checkSarif } from '../../lab/reports/check-sarif.ts';
import { htmlPage } from '../../lab/reports/html.tsx';
import { junitXml } from '../../lab/reports/junit-xml.ts';
import { app, budget, object, PROBED, service } from './support/apps.ts';
import { check, checkConfig } from './support/check.ts';

const SHOP = readFileSync('examples/check/shop.yaml', 'utf8');
const lineOf = (text: string): number => SHOP.split('\n').findIndex((line) => line.includes(text)) + 1;

describe('the example', () => {
  let report: Awaited<ReturnType<typeof check>>;
  beforeAll(async () => {
    report = await check(SHOP, ['node-upgrade', 'node-loss', 'slow-start']);
  });

  test('has its findings grouped by workload, each at its line', () => {
    expect(report.passed).toBe(false);
    expect(
      report.findings.map(({ id, workload, line, patch }) => [id, workload, line, patch?.fixed]),
    ).toEqual([
      ['pdb-blocks-drain', 'Deployment default/storefront', lineOf('minAvailable'), true],
      ['liveness-kills-slow-start', 'Deployment default/storefront', lineOf('livenessProbe'), true],
      ['single-replica', 'Deployment default/cart', lineOf('replicas: 1'), false],
    ]);
  });

  test('replays a finding with the same trace', async () => {
    const result = await replay(
      JSON.parse(JSON.stringify(report.replays[Number(report.findings[0]!.replay)])),
    );
    expect(result.divergence).toBeUndefined();
    expect(result.violation?.message).toContain('PodDisruptionBudget default/storefront');
  });

  test('prints what the guide shows', () => {
    const shown = /```text\n([^`]*?) {4}Replay/.exec(readFileSync('docs/guides/sim-check.md', 'utf8'))![1]!;
    expect(terminalReport(checkOutcome(report.unjudged)).replaceAll('app.yaml', 'shop.yaml')).toContain(
      shown,
    );
  });

  test('folds advice into one line and groups repeats, unless all is asked for', () => {
    const repeat = { ...report.findings[2]!, workload: 'Deployment default/search' };
    const more = checkOutcome({ ...report.unjudged, findings: [...report.findings, repeat] });
    const headings = (text: string) => text.match(/(ERROR|WARNING) [\w-]+/g);
    expect(headings(terminalReport(more))).toEqual(['ERROR pdb-blocks-drain', 'ERROR single-replica']);
    expect(terminalReport(more)).toMatch(
      /Also in: +Deployment default\/search.*--all: liveness-kills-slow-start\n/s,
    );
    expect(headings(terminalReport(more, true))).toHaveLength(4);
  });

  test('fails one JUnit case for each error', () => {
    expect(junitXml(checkOutcome(report.unjudged).report).match(/(?<=<failure type=")[\w-]+/g)).toEqual([
      'pdb-blocks-drain',
      'single-replica',
    ]);
  });

  test("keeps the user's text as text in every format", async () => {
    const file = 'a b/<script>\u001b.yaml';
    const odd = checkOutcome({ ...report.unjudged, findings: [{ ...report.findings[0]!, file }] });
    for (const text of [await htmlPage(odd.report), junitXml(odd.report)])
      expect(text).not.toContain('<script>');
    expect(
      JSON.parse(checkSarif(odd.result, '1.0.0')).runs[0].results[0].locations[0].physicalLocation,
    ).toEqual({
      artifactLocation: { uri: 'a%20b/%3Cscript%3E%1B.yaml' },
      region: { startLine: lineOf('minAvailable') },
    });
  });
});

test('a workload that does not start hides neither its next cause nor those of others', async () => {
  const env = ['a', 'b'].map((key) => ({
    name: key,
    valueFrom: { configMapKeyRef: { name: 'settings', key } },
  }));
  const { findings, gaps } = await check(
    [
      { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'settings' } },
      ...app('shop', 1, { env }),
      ...app('shop-api', 1, { resources: { requests: { cpu: '100' } } }),
      object('v1', 'Service', 'lost', { selector: { app: 'other' }, ports: [{ port: 80 }] }),
    ],
    ['registry-outage'],
  );
  expect(findings.map(({ id, workload }) => `${id} ${workload}`)).toEqual([
    'missing-config Deployment default/shop',
    'missing-config Deployment default/shop',
    'restart-needs-registry Deployment default/shop',
    'unschedulable Deployment default/shop-api',
    'service-selector Service default/lost',
  ]);
  expect(gaps).toEqual([expect.stringMatching(/^Deployment default\/shop-api does not start/)]);
});

test('a patch after which requests still fail is not verified', async () => {
  const { findings } = await check(
    [budget('shop', { minAvailable: 1 }), ...app('shop', 1, PROBED)],
    ['node-upgrade'],
  );
  const patch = { fixed: false, reason: expect.stringContaining('Service default/shop has no endpoint') };
  expect(findings).toMatchObject([{ id: 'pdb-blocks-drain', patch }]);
});

test('an annotation or the configuration accepts a finding', async () => {
  const [first, second] = ['a', 'b'].map(service);
  Object.assign(first!.metadata, {
    annotations: { 'lab.troupe.dev/accept': 'single-zone, service-selector' },
  });
  const accept = [{ id: 'service-selector', object: 'service/b', reason: 'an operator creates the pods' }];
  const report = await check([first!, second!, checkConfig({ accept })]);
  expect(report.findings).toEqual([]);
  expect(checkOutcome(report.unjudged, { accept: ['no-workload'] }).result.passed).toBe(true);
  expect(report.accepted.map(({ acceptedBy }) => acceptedBy)).toEqual([
    expect.stringMatching(/^app.yaml:\d+$/),
    expect.stringMatching(/^app.yaml:\d+: an operator creates the pods$/),
  ]);
  expect(report.warnings.join()).toContain('single-zone is accepted but was not found');
  expect(JSON.parse(checkSarif(report, '1.0.0')).runs[0].results[1].suppressions).toHaveLength(1);
});

test.each([
  [SHOP.replace('replicas: 1', 'replicas: one'), `app.yaml:${lineOf('replicas: 1')}: spec.replicas`],
  [
    SHOP.replace('{name: cart}', '{name: cart, annotations: {lab.troupe.dev/accept: single}}'),
    'unknown finding "single"',
  ],
  [
    [checkConfig({ accept: [{ id: 'single' }] }), service('a')],
    /app.yaml:\d+: spec.accept\[0\].id: Unsupported value/,
  ],
  [
    [checkConfig({ images: [{ image: 'a', dependsOn: ['db'] }] }), service('a')],
    /app.yaml:\d+: spec.images\[0\].dependsOn/,
  ],
  [[checkConfig({ nodes: 3 }), service('a')], /app.yaml:\d+: spec.nodes: Forbidden: unknown field/],
])('invalid input is rejected with its line (%#)', async (manifests, message) => {
  await expect(check(manifests)).rejects.toThrow(message);
});

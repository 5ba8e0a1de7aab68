// The `release` step and Helm on kube-apiserver must refuse the same actions, and leave the same objects.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { toYaml } from '../../schemas/manifest.ts';
import { condaProgram } from '../support/conda-programs.ts';
import { differences } from '../support/helm/compare.ts';
import { type Action, startHelm } from '../support/helm/real-helm.ts';
import { NAMESPACE, RELEASES } from '../support/helm/releases.ts';
import { simulateRelease } from '../support/helm/simulated.ts';

const programs: Record<string, string> = {
  etcd: condaProgram('etcd'),
  helm: condaProgram('helm'),
  'kube-apiserver': condaProgram('kube-apiserver'),
};
let helm: Awaited<ReturnType<typeof startHelm>>;
let root: string;

beforeAll(async () => {
  root = mkdtempSync(join(tmpdir(), 'troupe-charts-'));
  helm = await startHelm((program) => programs[program]!);
}, 120_000);

afterAll(() => {
  helm?.stop();
  rmSync(root, { recursive: true, force: true });
});

function chartOf(objects: object[]): string {
  const chart = mkdtempSync(join(root, 'chart-'));
  mkdirSync(join(chart, 'templates'));
  writeFileSync(join(chart, 'Chart.yaml'), toYaml({ apiVersion: 'v2', name: 'shop', version: '1.0.0' }));
  writeFileSync(join(chart, 'templates/all.yaml'), objects.map(toYaml).join('---\n'));
  return chart;
}

describe.each([false, true])('with --server-side=%s', (serverSide) => {
  test.each(RELEASES)(
    '%s',
    async (_, from, to, patched = 'none', applied = 'none') => {
      const pair = { from: chartOf(from), to: chartOf(to), namespace: NAMESPACE };
      const outcomes = Object.entries(await helm.outcomesOf(pair, serverSide));
      expect(outcomes.find(([, { error }]) => error)?.[0] ?? 'none').toBe(serverSide ? applied : patched);
      for (const [action, { error, objects }] of outcomes) {
        const own = await simulateRelease(from, to, serverSide, action as Action);
        expect(own.failed).toBe(error ? action : 'none');
        if (!error) expect([action, differences(objects, own.objects, NAMESPACE)]).toEqual([action, []]);
      }
    },
    60_000,
  );
});

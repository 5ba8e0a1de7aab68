// The `release` step and Helm on kube-apiserver must refuse the same actions, and leave the same objects.
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { Revisions } from '../../cli/sim/revisions.ts';
import { checkApplication } from '../../lab/check/check.ts';
import { readConfig } from '../../lab/check/config.ts';
import { loadInput } from '../../lab/check/input.ts';
import { runSeed } from '../../lab/index.ts';
import { toYaml } from '../../schemas/manifest.ts';
import { workload } from '../sim/support/apps.ts';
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

function chartOf(objects: object[], ...templates: string[]): string {
  const chart = mkdtempSync(join(root, 'chart-'));
  mkdirSync(join(chart, 'templates'));
  writeFileSync(join(chart, 'Chart.yaml'), toYaml({ apiVersion: 'v2', name: 'shop', version: '1.0.0' }));
  writeFileSync(join(chart, 'templates/all.yaml'), [...objects.map(toYaml), ...templates].join('\n---\n'));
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

describe('lookup in sim check', () => {
  const find = (kind: string, name = 'web') => `(lookup "v1" "${kind}" .Release.Namespace "${name}")`;
  const text = (kind: string, body: string, name = 'web') =>
    `apiVersion: v1\nkind: ${kind}\nmetadata: {name: ${name}}\n${body}`;
  const web = (container = {}, pod = {}) => [workload('Deployment', 'web', {}, container, pod)];
  const secret = (name: string) =>
    text(
      'Secret',
      `data:\n  password: {{ dig "data" "password" (randAlpha 9 | b64enc) ${find('Secret', name)} }}`,
    );
  const READER = web({ envFrom: [{ secretRef: { name: 'web' } }] });

  async function check(to: string, from?: string) {
    const env = { PATH: `${dirname(programs.helm!)}:${process.env.PATH}`, HOME: root };
    await using revisions = new Revisions({ env, sources: async () => [] });
    const sides = await revisions.sidesOf([to], {
      from: from ? [from] : undefined,
      namespace: NAMESPACE,
      release: NAMESPACE,
    });
    const input = await loadInput({ ...sides, namespace: NAMESPACE });
    let last: any;
    const run: typeof runSeed = async (options) => {
      const result = await runSeed(options);
      if (options.scenario.name === 'upgrade') last = result;
      return result;
    };
    const { findings, warnings, gaps } = await checkApplication({
      input,
      config: readConfig(input),
      seed: 1,
      only: ['upgrade'],
      replayOf: () => '',
      map: (items, work) => Promise.all(items.map((item) => work(item, run))),
    });
    const own = findings.filter(({ experiment }) => experiment.name === 'upgrade');
    return {
      findings: own.map(({ id, path }) => `${id} ${path}`),
      warnings: [
        ...warnings,
        ...gaps.filter(({ type }) => type !== 'no-workload').map(({ message }) => message),
      ],
      objects: last.snapshot.objects,
      serverSideFailure: last.violation,
    };
  }

  test('finds the volume of a claim, which fails only a client-side rollback', async () => {
    const spec = `spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
  {{ with ${find('PersistentVolumeClaim')} }}volumeName: {{ .spec.volumeName }}{{ end }}`;
    const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'web' } }];
    const chart = chartOf(web({}, { volumes }), text('PersistentVolumeClaim', spec));
    const { rollback } = await helm.outcomesOf({ from: chart, to: chart, namespace: NAMESPACE }, false);
    expect(rollback!.error).toMatch(/spec is immutable/);
    const applied = await helm.outcomesOf({ from: chart, to: chart, namespace: NAMESPACE }, true);
    expect(applied.rollback!.error).toBeUndefined();
    expect(await check(chart, chart)).toMatchObject({
      findings: ['rollback-fails spec.volumeName'],
      serverSideFailure: undefined,
      warnings: [],
    });
  }, 60_000);

  test('gives the results that Helm gets, in each form of a call', async () => {
    const service = `spec:
  type: NodePort
  selector: {app: web}
  {{ with ${find('Service')} }}clusterIP: {{ .spec.clusterIP }}{{ end }}
  ports:
  - port: 8080
    {{ with ${find('Service')} }}nodePort: {{ (first .spec.ports).nodePort }}{{ end }}`;
    const results = `data:
  text: lookup {{ "lookup }} (" }} {{/* lookup isn't called */}}
  {{- if .Release.IsUpgrade }}
  {{- $lookup := "web" | lookup "v1" "Service" (print "sh" "op" | lower) -}}{{ "" }}
  integer: {{ typeOf (first $lookup.spec.ports).port }}
  owner: {{ index $lookup.metadata.annotations "meta.helm.sh/release-name" }}
  missing: {{ lookup "v1" "Service" "other" "web" | toJson | quote }}
  list: {{ range $i, $one := ${find('Service', '')}.items }}{{ $i }}-{{ $one.metadata.name }}{{ end }}
  nested: {{ (lookup "v1" "Secret" "shop" ${find('Service')}.metadata.name).data.a }}
  {{- end }}`;
    const chart = chartOf(
      web(),
      text('Service', service),
      text('Secret', 'stringData: {a: é}'),
      text('ConfigMap', results),
    );
    const { upgrade } = await helm.outcomesOf({ from: chart, to: chart, namespace: NAMESPACE }, true);
    const { findings, warnings, objects } = await check(chart);
    expect([upgrade!.error, findings, warnings]).toEqual([undefined, [], []]);
    expect(differences(upgrade!.objects, objects, NAMESPACE)).toEqual([]);
  }, 60_000);

  test.each([
    ['its own Secret', 'web', []],
    ['a wrong name', 'other', ['secret-regenerated data[password]']],
  ])(
    'decides whether a packed subchart keeps its password, with %s',
    async (_, name, findings) => {
      const [chart, sub] = [chartOf(READER), chartOf([], secret(name))];
      mkdirSync(join(chart, 'charts'));
      execFileSync('tar', ['-czf', join(chart, 'charts/sub.tgz'), '-C', root, basename(sub)]);
      expect(await check(chart, chart)).toMatchObject({ findings, warnings: [] });
    },
    60_000,
  );

  test.each([
    ['web', 0],
    ['outside', 2],
  ])(
    'checks a chart whose upgrade requires the Secret %s, with %i warnings',
    async (name, count) => {
      const guard = `{{ if and .Release.IsUpgrade (not ${find('Secret', name)}) }}{{ fail "no password" }}{{ end }}`;
      const { findings, warnings } = await check(chartOf(READER, secret('web'), guard));
      expect([findings, warnings]).toEqual([[], Array(count).fill(expect.stringContaining('no password'))]);
    },
    60_000,
  );
});

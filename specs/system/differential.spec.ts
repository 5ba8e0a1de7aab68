// Troupe and kube-apiserver get the same generated requests, and must give the same responses and store the same objects.
// `SEEDS=200` runs seeds 1 to 200, and `SEED=7` replays one.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Api, endpointIn } from '../../bench/versus/api.ts';
import { type ApiServer, startApiServer } from '../../bench/versus/api-server.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { type Cluster, startCluster } from '../../library/cluster.ts';
import { condaProgram } from '../support/conda-programs.ts';
import { AUDIT_POLICY, auditTranscript, knownAuditDifferences } from '../support/differential/audit.ts';
import { compare, type Difference, describeDifference } from '../support/differential/compare.ts';
import { acceptedSelectors, accepts, selectionTranscript } from '../support/differential/field-selectors.ts';
import { handshakeTranscript } from '../support/differential/handshakes.ts';
import { KNOWN_DIFFERENCES, type KnownDifference } from '../support/differential/known.ts';
import { compareRequired, publishedSchemas } from '../support/differential/openapi.ts';
import { parameterTranscript } from '../support/differential/parameters.ts';
import { generateSequences } from '../support/differential/requests.ts';
import { checkResponses, IMAGES, RequiredFields } from '../support/differential/required-fields.ts';
import { resizeTranscript } from '../support/differential/resize.ts';
import { listableResources, read, Schemas } from '../support/differential/resources.ts';
import { prepare, record } from '../support/differential/transcript.ts';
import { absentFrom, apiAddressIn, initialObjects } from '../support/differential/well-known.ts';
import { startRealCluster } from '../support/real-cluster.ts';

const DEFAULT_SEEDS = 12;
const NAMESPACE = 'diff';
const API_SERVER_FLAGS = {
  // Otherwise a watch without a resourceVersion needs progress notifications, which this etcd may lack.
  'feature-gates': 'WatchList=false',
  // Endpoints cannot have a loopback address. Nothing connects to this one.
  'advertise-address': '192.0.2.1',
  'endpoint-reconciler-type': 'lease',
};
const { SEED, SEEDS = DEFAULT_SEEDS, ETCD, KUBE_APISERVER } = process.env;
const seeds = SEED ? [Number(SEED)] : Array.from({ length: Number(SEEDS) }, (_, index) => index + 1);

const canRun = (ETCD && KUBE_APISERVER) || !spawnSync('micromamba', ['--version']).error;
const programs: Record<string, string> = canRun
  ? { etcd: condaProgram('etcd'), 'kube-apiserver': condaProgram('kube-apiserver') }
  : {};
if (!canRun)
  console.warn(
    'The comparison with kube-apiserver is skipped: install micromamba, or set ETCD and KUBE_APISERVER.',
  );

test('docs/reference/kubernetes-differences.md lists exactly the known differences', () => {
  const limits = readFileSync(join(__dirname, '../../docs/reference/kubernetes-differences.md'), 'utf8');
  const [section = ''] = limits.split('## Responses that differ from kube-apiserver\n')[1]!.split('\n#');
  const items = section.split('\n- ').slice(1);
  expect(items.map((item) => item.replace(/\s+/g, ' ').trim())).toEqual(
    KNOWN_DIFFERENCES.map(({ text }) => text),
  );
});

(canRun ? describe : describe.skip)(
  'compared with kube-apiserver (needs micromamba, or ETCD and KUBE_APISERVER)',
  () => {
    const occurred = new Set<KnownDifference>();
    let kubernetes: ApiServer;
    let cluster: Cluster;
    let troupe: Api;
    let logs: string;
    let initial: Record<string, any>;
    let document: any;
    let schemas: Schemas;

    beforeAll(async () => {
      logs = mkdtempSync(join(tmpdir(), 'troupe-audit-'));
      const policyFile = join(logs, 'policy.yaml');
      writeFileSync(policyFile, AUDIT_POLICY);
      const auditFlags = { 'audit-policy-file': policyFile, 'audit-log-path': join(logs, 'kubernetes') };
      kubernetes = await startApiServer((program) => programs[program]!, {
        ...auditFlags,
        ...API_SERVER_FLAGS,
      });
      initial = await initialObjects(kubernetes.api);
      cluster = await startCluster({
        api: true,
        audit: { policyFile, path: join(logs, 'troupe') },
        disabledControllers: ['CronJob', 'Deployment', 'Job', 'Pod', 'StatefulSet'],
      });
      troupe = new Api(endpointIn(cluster.kubeconfigPath));
      await Promise.all([troupe, kubernetes.api].map((api) => prepare(api, NAMESPACE)));
      document = await read(kubernetes.api, '/openapi/v2');
      schemas = new Schemas(document.definitions);
    }, 360_000);

    afterAll(async () => {
      kubernetes?.stop();
      troupe?.close();
      await cluster?.close();
      rmSync(logs, { recursive: true });
    });

    test('the audit log has the same events', async () => {
      const [ours, theirs] = await Promise.all([
        auditTranscript(endpointIn(cluster.kubeconfigPath), join(logs, 'troupe')),
        auditTranscript(kubernetes.endpoint, join(logs, 'kubernetes')),
      ]);
      expect(Object.values(theirs).flat().length).toBeGreaterThan(60);
      expect(ours).toEqual(knownAuditDifferences(theirs));
    }, 120_000);

    test('no OpenAPI schema requires a field that is optional in Kubernetes', async () => {
      const [ours, theirs] = await Promise.all([troupe, kubernetes.api].map(publishedSchemas));
      for (const version of ['v2', 'v3'] as const) {
        const all = Object.assign({}, ...theirs![version]);
        const results = ours![version].map((definitions) => compareRequired(definitions, all));
        expect([version, results.flatMap(({ stricter }) => stricter)]).toEqual([version, []]);
        expect(new Set(results.flatMap(({ compared }) => [...compared])).size).toBeGreaterThan(300);
      }
    }, 120_000);

    test('clients: each spelling of a query parameter has the same effect', async () => {
      const [ours, theirs] = await Promise.all([troupe, kubernetes.api].map(parameterTranscript));
      expect(theirs).toMatchObject({
        'list?watch=False': 'a,b',
        'list?watch=no': 'ADDED',
        'list?limit=01': 'a',
      });
      expect(ours).toEqual(theirs);
    }, 120_000);

    test('clients: each kind has the field selectors of kube-apiserver', async () => {
      const served = new Set((await listableResources(troupe)).map(({ path }) => path));
      const resources = (await listableResources(kubernetes.api)).filter(({ path }) => served.has(path));
      const urls = await acceptedSelectors(kubernetes.api, schemas, resources);
      expect(urls).toContain('/apis/batch/v1/jobs?fieldSelector=status.successful=x');
      const refused: string[] = [];
      for (const url of urls) if (!(await accepts(troupe, url))) refused.push(url);
      expect(refused).toEqual([]);
    }, 120_000);

    test('clients: a field selector selects the same objects in a list, a watch and a deletion', async () => {
      const [ours, theirs] = await Promise.all([troupe, kubernetes.api].map(selectionTranscript));
      expect(Object.values(theirs!).flat().length).toBeGreaterThan(50);
      expect(ours).toEqual(theirs);
    }, 120_000);

    test('clients: each response has the fields that Kubernetes requires', async () => {
      await using running = await startCluster({
        api: true,
        nodes: 2,
        images: IMAGES,
        defaultStorageClass: true,
        loadBalancerPool: '192.0.2.0/28',
      });
      const api = new Api(endpointIn(running.kubeconfigPath));
      const fields = new RequiredFields(schemas);
      try {
        await checkResponses(api, document, fields);
      } finally {
        api.close();
      }
      expect([...fields.missing].sort()).toEqual([]);
      expect([...fields.kinds]).toEqual(
        expect.arrayContaining([
          'ServiceCIDR',
          'ComponentStatus',
          'Event',
          'Table',
          'PodMetricsList',
          'APIGroup',
        ]),
      );
    }, 120_000);

    test('clients: a watch over a WebSocket has the same handshake', async () => {
      const [ours, theirs] = await Promise.all([
        handshakeTranscript(troupe, endpointIn(cluster.kubeconfigPath)),
        handshakeTranscript(kubernetes.api, kubernetes.endpoint),
      ]);
      expect(theirs.subprotocol).toBe('101 [base64.binary.k8s.io] text ADDED ConfigMap');
      expect(ours).toEqual({
        ...theirs,
        // A browser presents its certificate for any page.
        'certificate, other origin': '403',
        // Kubernetes counts an unused token as a second subprotocol.
        'certificate and wrong token': '101 [a] text ADDED ConfigMap',
      });
    }, 120_000);

    test('clients: "troupe up" creates the well-known objects', async () => {
      const real = await startRealCluster({ runtime: 'simulated' });
      const api = new Api(endpointIn(statePaths(real.directory).kubeconfig));
      try {
        const ours = await initialObjects(api);
        const fields = new RequiredFields(schemas);
        for (const object of Object.values(ours)) fields.check(object);
        expect({
          absent: absentFrom(ours, initial),
          missing: [...fields.missing],
          ...apiAddressIn(ours),
        }).toEqual({
          absent: ['ConfigMap kube-system/kube-apiserver-legacy-service-account-token-tracking'],
          missing: [],
          ...apiAddressIn(initial),
        });
      } finally {
        api.close();
        await real.remove();
      }
    }, 120_000);

    test('a resize gets the same verdict', async () => {
      const [ours, theirs] = await Promise.all([troupe, kubernetes.api].map(resizeTranscript));
      // Kubernetes overlooks other resources in a container that had no requests.
      for (const pod of ['best-effort-pending', 'best-effort-bound']) {
        const request = `${pod}, no LimitRange: add storage`;
        expect(theirs![request]).toMatchObject({ code: 200 });
        theirs![request] = { code: 422 };
      }
      // Kubernetes stops at a rule that is only a warning here, before it checks the LimitRange.
      for (const pod of ['pod-level-pending', 'unlimited-pending']) {
        const request = `${pod}, LimitRange: exceed the maximum`;
        expect(theirs![request]).toEqual({ code: 422 });
        theirs![request] = { code: 403 };
      }
      // This patch changes nothing, so Troupe has nothing to refuse.
      for (const round of ['LimitRange', 'no LimitRange']) {
        const request = `pod-level-bound, ${round}: remove the policy`;
        expect(theirs![request]).toEqual({ code: 422 });
        theirs![request] = expect.objectContaining({ code: 200 });
      }
      expect(ours).toEqual(theirs);
    }, 120_000);

    const knownAs = (difference: Difference) => KNOWN_DIFFERENCES.find((known) => known.matches(difference));

    test.each(seeds)('seed %d has only known differences', async (seed) => {
      const results = await Promise.all(
        generateSequences(seed).map(async (sequence) => {
          const [ours, theirs] = await Promise.all(
            [troupe, kubernetes.api].map((api) => record(api, NAMESPACE, sequence)),
          );
          return compare(sequence, ours!, theirs!, (difference) => knownAs(difference)?.isHarmless === true);
        }),
      );
      const unknown: string[] = [];
      for (const difference of results.flatMap(({ differences }) => differences)) {
        const known = knownAs(difference);
        if (known) occurred.add(known);
        else unknown.push(describeDifference(difference));
      }
      expect(unknown).toEqual([]);
      // A known difference can end a sequence early, but must not hide most of the requests.
      expect(results.reduce((sum, { compared }) => sum + compared, 0)).toBeGreaterThan(5 * results.length);
    });

    if (seeds.length >= DEFAULT_SEEDS) {
      test('every known difference still occurs', () => {
        expect(KNOWN_DIFFERENCES.filter((known) => !occurred.has(known)).map(({ text }) => text)).toEqual([]);
      });
    }
  },
);

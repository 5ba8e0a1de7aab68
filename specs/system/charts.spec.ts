// Real clients after a plain `troupe up`: Helm with its own starter chart, and kubectl and Traefik inside pods.
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { promisify } from 'node:util';
import { parse } from 'yaml';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { pushImage } from '../../lab/registry/image.ts';
import { buildNginx } from '../../lab/registry/images.ts';
import { packageCache } from '../../lab/registry/mirror.ts';
import { condaProgram } from '../support/conda-programs.ts';
import { podWithProgram } from '../support/host-program.ts';
import { kubectl } from '../support/kubectl.ts';
import { kubectlFor } from '../support/kubectl-run.ts';
import { waitLimit } from '../support/load.ts';
import { type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

const HELM = condaProgram('helm');
const TRAEFIK = condaProgram('traefik');
jest.setTimeout(120_000);

let cluster: RealCluster;
let home: string;
const { run, output } = kubectlFor(() => cluster);

beforeAll(async () => {
  home = await mkdtemp('/tmp/troupe-charts-');
  cluster = await startRealCluster({ runtime: 'containerd' });
  // The tag that `helm create` writes.
  await pushImage(
    cluster.mirror!,
    'library/nginx',
    '1.16.0',
    await buildNginx(home, { cache: packageCache() }),
  );
});

afterAll(async () => {
  await rm(home, { recursive: true, force: true });
  expect(await cluster?.remove()).toEqual([]);
});

async function helm(line: string): Promise<string> {
  const env = { HOME: home, KUBECONFIG: statePaths(cluster.directory).kubeconfig };
  return (await promisify(execFile)(HELM, line.split(' '), { env, cwd: home })).stdout;
}

/** Starts a pod under a new ServiceAccount of the same name, and returns the pod's IP. */
async function startPod(name: string, program: string, command: string[]): Promise<string> {
  await output(`create serviceaccount ${name}`);
  const spec = { serviceAccountName: name, securityContext: { runAsUser: 65_534 } };
  await cluster.client.create(podWithProgram(name, program, command, spec));
  const pod = await cluster.client
    .pod(name)
    .until(({ status }) => status?.phase === 'Running', waitLimit(60_000));
  return pod.status!.podIP!;
}

test('the chart of `helm create` installs, upgrades, rolls back and uninstalls', async () => {
  const ready = () =>
    output('get deployment web -o jsonpath={.status.readyReplicas}/{.spec.template.metadata.labels.v}');
  await helm('create web');
  expect(await helm('install web ./web --wait')).toContain('STATUS: deployed');
  expect(await ready()).toBe('1/');
  await helm('upgrade web ./web --wait --set replicaCount=2,podLabels.v=two,ingress.enabled=true');
  expect(await ready()).toBe('2/two');
  expect(await output('get ingress -o name')).toBe('ingress.networking.k8s.io/web\n');
  await helm('rollback web 1 --wait');
  expect(await ready()).toBe('1/');
  expect(await helm('test web')).toMatch(/Phase:\s+Succeeded/);
  await helm('uninstall web --wait');
  const left = await output('get deployments,services,serviceaccounts,ingresses,secrets -o name');
  expect(left).toBe('service/kubernetes\nserviceaccount/default\n');
});

test("kubectl in a pod has its account's permissions and no others", async () => {
  await startPod('reader', kubectl, ['sleep', '3600']);
  const inPod = (line: string) => run(`exec reader -- /program ${line}`);
  expect((await inPod('get configmaps')).stderr).toContain(
    'User "system:serviceaccount:default:reader" cannot list',
  );
  await output('create rolebinding reader --clusterrole view --serviceaccount default:reader');
  // Large enough to span several flow-control windows of the tunnel.
  const value = 'x'.repeat(900_000);
  await cluster.client.create({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'large' },
    data: { value },
  });
  expect((await inPod('get configmap large -o jsonpath={.data.value}')).stdout.length).toBe(value.length);
});

test('`kubectl create token` issues a token that the API accepts', async () => {
  const token = (await output('create token default --duration 10m')).trim();
  const review = JSON.stringify({
    apiVersion: 'authentication.k8s.io/v1',
    kind: 'TokenReview',
    spec: { token },
  });
  const user = await output('create -f - -o jsonpath={.status.user.username}', review);
  expect(user).toBe('system:serviceaccount:default:default');
});

describe('Traefik, under its own account and role', () => {
  let address: string;

  beforeAll(async () => {
    const resources = 'services,secrets,nodes,namespaces,configmaps,endpointslices,ingresses,ingressclasses';
    await output(`create clusterrole traefik --verb get,list,watch --resource ${resources}`);
    await output('create clusterrolebinding traefik --clusterrole traefik --serviceaccount default:traefik');
    const flags = [
      '--providers.kubernetesingress',
      '--entrypoints.web.address=:8000',
      '--global.checknewversion=false',
    ];
    address = await startPod('traefik', TRAEFIK, ['/program', ...flags]);
  });

  async function get() {
    const response = await fetch(`http://${address}:8000/index.html`).catch(() => undefined);
    return { status: response?.status, text: await response?.text() };
  }

  const untilStatus = (wanted: number) =>
    until(`Traefik answers ${wanted}`, async () => {
      const { status, text } = await get();
      return status === wanted ? text : undefined;
    });

  test('routes a request by an Ingress', async () => {
    await untilStatus(404);
    await output('run backend --image nginx:1.16.0 --port 80 --expose');
    await output('create ingress backend --rule /index.html=backend:80');
    expect(await untilStatus(200)).toContain('Welcome to nginx');
    await output('delete ingress backend');
    expect(await untilStatus(404)).toBe('404 page not found\n');
  });

  test('fails no request in three rollouts of pods with the preStop hook of the guide', async () => {
    const guide = await readFile(`${__dirname}/../../docs/guides/services.md`, 'utf8');
    const hook = parse(/```yaml\n(lifecycle:[^`]+)/.exec(guide)![1]!);
    const container = {
      image: 'nginx:1.16.0',
      readinessProbe: { tcpSocket: { port: 80 }, periodSeconds: 1 },
    };
    const name = 'shop';
    const labels = { app: name };
    const template = { metadata: { labels }, spec: { containers: [{ name, ...container, ...hook }] } };
    const spec = { replicas: 2, selector: { matchLabels: labels }, template };
    await cluster.client.create({ apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name }, spec });
    await output(`expose deployment ${name} --port 80`);
    await output(`create ingress ${name} --rule /index.html=${name}:80`);
    await untilStatus(200);

    const requests: ReturnType<typeof get>[] = [];
    const traffic = setInterval(() => requests.push(get()), 25);
    try {
      for (const version of [1, 2, 3]) {
        await output(`set env deployment/${name} VERSION=${version}`);
        await output(`rollout status deployment/${name}`);
      }
      await until('the old pods are gone', async () => {
        const { items } = await cluster.client.list('pods', { labelSelector: `app=${name}` });
        return items.length === 2 || undefined;
      });
    } finally {
      clearInterval(traffic);
    }
    expect(requests.length).toBeGreaterThan(100);
    expect((await Promise.all(requests)).filter(({ status }) => status !== 200)).toEqual([]);
  });
});

test('a classless claim gets a volume of the built-in StorageClass', async () => {
  const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } };
  const volumeMounts = [{ name: 'data', mountPath: '/data' }];
  const spec = {
    restartPolicy: 'Never',
    containers: [{ name: 'main', image: 'busybox', command: ['touch', '/data/file'], volumeMounts }],
    volumes: [{ name: 'data', ephemeral: { volumeClaimTemplate: { spec: claim } } }],
  };
  await cluster.client.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'writer' }, spec });
  await cluster.client.pod('writer').until(({ status }) => status?.phase === 'Succeeded', waitLimit(60_000));
  expect(await output('get pvc writer-data -o jsonpath={.spec.storageClassName}')).toBe('troupe-local-path');
  await output('delete pod writer');
  await until(
    'the volume is deleted',
    async () => (await cluster.client.list('pv')).items.length === 0 || undefined,
  );
});

// Everyday kubectl workflows with the real kubectl, on a cluster that `troupe up` started.

import { readFile, stat } from 'node:fs/promises';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { kubectlFor, rowsOf } from '../support/kubectl-run.ts';
import { type RealCluster, startRealCluster } from '../support/real-cluster.ts';

let cluster: RealCluster;
beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'simulated' });
}, 60_000);
afterAll(async () => {
  expect(await cluster?.remove()).toEqual([]);
}, 60_000);

const { run, output } = kubectlFor(() => cluster);

test('the kubeconfig is private and found by troupe', async () => {
  const { kubeconfig } = statePaths(cluster.directory);
  expect((await stat(kubeconfig)).mode & 0o777).toBe(0o600);
  expect((await cluster.troupe('kubeconfig', '--path')).stdout).toBe(`${kubeconfig}\n`);
  expect((await cluster.troupe('kubeconfig')).stdout).toBe(await readFile(kubeconfig, 'utf8'));
  expect(await output('config current-context')).toBe('troupe-spec\n');
});

test('version, api-resources, auth, get and describe work on a new cluster', async () => {
  expect(await output('version')).toContain('Server Version: v1.34.0+troupe-');
  const resources = rowsOf(await output('api-resources'));
  expect(resources).toContainEqual(['deployments', 'deploy', 'apps/v1', 'true', 'Deployment']);
  expect(await output('auth can-i delete pods')).toBe('yes\n');
  expect(await output('auth whoami -o jsonpath={.status.userInfo.groups}')).toContain('"system:masters"');
  expect(rowsOf(await output('get services')).map((row) => row.slice(0, 5))).toEqual([
    ['NAME', 'TYPE', 'CLUSTER-IP', 'EXTERNAL-IP', 'PORT(S)'],
    ['kubernetes', 'ClusterIP', '10.96.0.1', '<none>', '443/TCP'],
  ]);
  const service = await output('describe service kubernetes');
  expect(service).toMatch(/^Name: +kubernetes$/m);
  expect(service).toMatch(/^Port: +https +443\/TCP$/m);
  const missing = await run('get pod nobody');
  expect([missing.code, missing.stderr]).toEqual([
    1,
    'Error from server (NotFound): pods "nobody" not found\n',
  ]);
});

test('run, wait, describe, top, watch and delete work on a pod', async () => {
  const watched = run('get pods -w --request-timeout=3s');
  expect(await output('run web --image=nginx --labels=app=web')).toBe('pod/web created\n');
  expect(await output('wait --for=condition=Ready pod/web --timeout=50s')).toBe('pod/web condition met\n');
  expect(await output('describe pod web')).toMatch(/Successfully assigned default\/web to n1/);
  expect(rowsOf(await output('top node'))[1]![0]).toBe('n1');
  const [, row] = rowsOf(await output('get pods -o wide'));
  expect([...row!.slice(0, 4), row![6]]).toEqual(['web', '1/1', 'Running', '0', 'n1']);
  expect(await output('get pods -l app=web -o name')).toBe('pod/web\n');
  expect(await output('get pods -l app=other -o name')).toBe('');
  expect(await output('delete pod web --now')).toMatch(/^pod "web" deleted/);
  expect((await run('get pod web')).code).toBe(1);
  expect((await watched).stdout).toMatch(/^web +1\/1 +Running/m);
});

test('apply creates, reapplies and updates objects, and rejects unknown fields and kinds', async () => {
  const manifest = await readFile('examples/configured.yaml', 'utf8');
  const applied = async (text = manifest) => (await output('apply -f -', text)).split('\n').slice(0, 3);
  expect(await applied()).toEqual([
    'configmap/greeting created',
    'secret/door created',
    'pod/configured created',
  ]);
  // As in Kubernetes, a Secret's `stringData` is not stored, so kubectl always finds a difference. kubectl also sends
  // the order of a pod's volumes, since the stored pod has the token volume too.
  const others = ['secret/door configured', 'pod/configured configured'];
  expect(await applied()).toEqual(['configmap/greeting unchanged', ...others]);
  expect(await output('get pod configured -o jsonpath={.metadata.generation}')).toBe('1');
  const changed = manifest.replace('WORD: hello', 'WORD: bye');
  expect(await applied(changed)).toEqual(['configmap/greeting configured', ...others]);
  expect(await output('get configmap greeting -o jsonpath={.data.WORD}')).toBe('bye');
  const wrong = await run('apply -f -', manifest.replace('imagePullPolicy', 'imagePullPolice'));
  expect([wrong.code, wrong.stderr]).toEqual([1, expect.stringContaining('unknown field')]);
  const unknown = 'apiVersion: example.com/v1\nkind: Thing\nmetadata: { name: a }\n';
  const missing = 'no matches for kind "Thing" in version "example.com/v1"';
  expect((await run('apply -f -', unknown)).stderr).toContain(missing);
  expect(await output('delete --now -f -', manifest)).toContain('configmap "greeting" deleted');
});

test('a Deployment is rolled out, scaled, exposed, and drained from a node', async () => {
  expect(await output('create deployment shop --image=nginx --replicas=2')).toBe(
    'deployment.apps/shop created\n',
  );
  expect(await output('rollout status deployment/shop --timeout=50s')).toContain('successfully rolled out');
  expect(await output('scale deployment shop --replicas=3')).toBe('deployment.apps/shop scaled\n');
  const three = 'wait --for=jsonpath={.status.readyReplicas}=3 deployment/shop --timeout=50s';
  expect(await output(three)).toBe('deployment.apps/shop condition met\n');
  expect(await output('expose deployment shop --port=80')).toBe('service/shop exposed\n');
  expect(await output('describe service shop')).toMatch(/^Endpoints: +\d+\.\d+\.\d+\.\d+:80,/m);
  expect(await output('drain n1 --grace-period=1 --timeout=50s')).toMatch(/^node\/n1 drained$/m);
  expect(await output('uncordon n1')).toBe('node/n1 uncordoned\n');
  expect(await output('delete deployment,service shop')).toContain('deployment.apps "shop" deleted');
});

test('an object can switch between client-side and server-side apply', async () => {
  const shop = (containers: object[]) => {
    const template = { metadata: { labels: { app: 'side' } }, spec: { containers } };
    const spec = { replicas: 0, selector: { matchLabels: { app: 'side' } }, template };
    return JSON.stringify({ apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name: 'side' }, spec });
  };
  const images = () => output('get deployment side -o jsonpath={.spec.template.spec.containers[*].image}');
  await output(
    'apply -f -',
    shop([
      { name: 'a', image: 'a:1' },
      { name: 'b', image: 'b:1' },
    ]),
  );
  const appliedOutput = await output('apply --server-side -f -', shop([{ name: 'a', image: 'a:2' }]));
  expect([appliedOutput, await images()]).toEqual(['deployment.apps/side serverside-applied\n', 'a:2']);
  const other = await run(
    'apply --server-side --field-manager=other -f -',
    shop([{ name: 'a', image: 'a:3' }]),
  );
  expect([other.code, other.stderr]).toEqual([1, expect.stringContaining('conflict with "kubectl"')]);
  await output('apply -f -', shop([{ name: 'c', image: 'c:1' }]));
  expect(await images()).toBe('c:1');
});

test('DaemonSets and StatefulSets support rollout, undo, scale and drain', async () => {
  const selector = { matchLabels: { app: 'set' } };
  const template = (image: string) => ({
    metadata: { labels: { app: 'set' } },
    spec: { containers: [{ name: 'main', image }], terminationGracePeriodSeconds: 1 },
  });
  const set = (kind: string, image: string) =>
    JSON.stringify({
      apiVersion: 'apps/v1',
      kind,
      metadata: { name: 'x' },
      spec: { selector, template: template(image) },
    });
  for (const kind of ['DaemonSet', 'StatefulSet']) {
    const name = `${kind.toLowerCase()}/x`;
    const image = () => output(`get ${name} -o jsonpath={.spec.template.spec.containers[0].image}`);
    await output('apply -f -', set(kind, 'nginx:1'));
    await output(`rollout status ${name} --timeout=50s`);
    await output('apply -f -', set(kind, 'nginx:2'));
    await output(`rollout status ${name} --timeout=50s`);
    expect(await output(`rollout undo ${name}`)).toBe(`${name.replace('/', '.apps/')} rolled back\n`);
    expect(await image()).toBe('nginx:1');
  }
  expect(await output('scale sts/x --replicas=0')).toBe('statefulset.apps/x scaled\n');
  expect(rowsOf(await output('get ds,sts'))[0]).toEqual([
    'NAME',
    'DESIRED',
    'CURRENT',
    'READY',
    'UP-TO-DATE',
    'AVAILABLE',
    'NODE SELECTOR',
    'AGE',
  ]);
  expect(await output('describe ds x')).toMatch(/^Desired Number of Nodes Scheduled: 1$/m);
  const { stdout, stderr } = await run('drain n1 --ignore-daemonsets --force --timeout=50s');
  expect(stderr).toMatch(/ignoring DaemonSet-managed Pods: default\/x-/);
  expect(stdout).toMatch(/^node\/n1 drained$/m);
  await output('uncordon n1');
  await output('delete ds/x sts/x');
}, 60_000);

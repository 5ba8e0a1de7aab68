import { VERSION } from '../../../schemas/version.ts';
import { claim, volume } from '../../support/storage-world.ts';
import { Rig } from './rig.ts';

const NGINX = `apiVersion: v1
kind: Pod
metadata:
  name: nginx-pod
spec:
  containers:
  - name: nginx
    image: nginx
    ports:
    - containerPort: 80
`;
const podManifest = (name: string, labels = '{}') =>
  `{apiVersion: v1, kind: Pod, metadata: {name: ${name}, labels: ${labels}}, spec: {containers: ` +
  `[{name: a, image: b}]}}\n`;

let rig: Rig;
beforeEach(async () => {
  rig = await Rig.start();
});
afterEach(() => rig.stop());

const files = { 'pod.yaml': NGINX };
const running = (name: string) =>
  rig.client.pod(name).until((pod) => pod.status?.phase === 'Running', { withinMs: 45_000 });

describe('get', () => {
  beforeEach(async () => {
    const all = { 'all.yaml': `${podManifest('web', '{app: web}')}---\n${podManifest('db')}` };
    await rig.run('apply -f all.yaml', { files: all });
    await Promise.all([running('web'), running('db')]);
  });

  test('prints one table per kind', async () => {
    const { out, code } = await rig.run('get po,no');
    expect(code).toBe(0);
    expect(out.replace(/\d+s/g, '9s')).toBe(
      'NAME      READY   STATUS    RESTARTS   AGE\n' +
        'pod/db    0/1     Running   0          9s\n' +
        'pod/web   0/1     Running   0          9s\n' +
        '\n' +
        'NAME      STATUS   ROLES    AGE   VERSION\n' +
        'node/n1   Ready    <none>   9s    \n',
    );
  });

  test('gets objects by name, and reports missing ones', async () => {
    const { code, out, err } = await rig.run('get pods web nope --no-headers');
    expect(code).toBe(1);
    expect(out).toMatch(/^web {3}0\/1 {3}Running {3}0 {5}\d+s\n$/);
    expect(err).toBe('Error from server (NotFound): pods "nope" not found\n');
    expect(await rig.run('get pod/nope --ignore-not-found')).toEqual({ code: 0, out: '', err: '' });
  });

  test('filters by label and field selectors', async () => {
    expect(await rig.run('get pods -l app=web -o name')).toEqual({ code: 0, out: 'pod/web\n', err: '' });
    expect(await rig.run('get pods --field-selector=metadata.name!=web -o name')).toMatchObject({
      out: 'pod/db\n',
    });
    expect((await rig.run("get pods -l 'app in ('")).err).toMatch(/^Error from server \(BadRequest\): /);
  });

  test('prints JSON and YAML', async () => {
    const one = JSON.parse((await rig.run('get pod web -o json')).out);
    expect(one).toMatchObject({
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'web', labels: { app: 'web' } },
    });
    const list = JSON.parse((await rig.run('get pods -o json')).out);
    expect(list).toMatchObject({
      kind: 'List',
      items: [{ metadata: { name: 'db' } }, { metadata: { name: 'web' } }],
    });
    expect((await rig.run('get pod web -o yaml')).out).toMatch(/^apiVersion: v1\nkind: Pod\nmetadata:\n/);
    expect(JSON.parse((await rig.run('get pods -n empty -o json')).out).items).toEqual([]);
  });

  test('lists all namespaces with -A', async () => {
    const { out } = await rig.run('get pods -A --show-labels');
    expect(out.split('\n')[0]).toBe('NAMESPACE   NAME   READY   STATUS    RESTARTS   AGE   LABELS');
    expect((await rig.run('get pods -A -n x -l none=here')).err).toMatch(
      /^Warning: --namespace does not apply .*\nNo resources found\n$/,
    );
  });

  test('-w prints a row for each change', async () => {
    const watch = rig.spawn('get pods -w -o name');
    await watch.printed(/pod\/db\npod\/web\n/);
    await rig.client.patch('pods', 'web', { metadata: { labels: { app: 'new' } } });
    expect(await watch.printed(/(pod\/web\n(.*\n)*){2}/)).toBe('pod/db\npod/web\npod/web\n');
    watch.stop();
    expect(await watch.outcome).toMatchObject({ code: 0, err: '' });
  });

  test('-w shows a claim changing from Pending to Bound', async () => {
    const watch = rig.spawn('get pvc -w');
    await rig.client.create(claim('data', '1Gi'));
    await watch.printed(/data +Pending/);
    await rig.client.create(volume('disk', '2Gi'));
    const printed = await watch.printed(/Bound.*\n/);
    expect(printed).toMatch(/^NAME +STATUS +VOLUME +CAPACITY +ACCESS MODES +STORAGECLASS /);
    expect(printed).toMatch(/data +Bound +disk +2Gi +RWO /);
    watch.stop();
    await watch.outcome;
  });

  test('-w fails for an object that does not exist', async () => {
    expect(await rig.run('get pods nope -w')).toEqual({
      code: 1,
      out: '',
      err: 'Error from server (NotFound): pods "nope" not found\n',
    });
  });

  test('lists Events', async () => {
    const { out } = await rig.run('events');
    expect(out).toMatch(/^LAST SEEN {3}TYPE {5}REASON {6}OBJECT {4}MESSAGE\n/);
    expect(out).toContain('Pod/web   Successfully assigned default/web to n1\n');
    expect((await rig.run('get events')).out).toContain('pod/web   Successfully assigned');
  });

  test('events filters by --for and --types, and rejects invalid values', async () => {
    const rows = async (flags: string) =>
      (await rig.run(`events --no-headers ${flags}`)).out.split('\n').filter(Boolean);
    const all = await rows('--for pod/web');
    expect(all.length).toBeGreaterThan(0);
    expect(all.every((row) => row.includes('Pod/web'))).toBe(true);
    expect(await rows('--for pod/nobody')).toEqual([]);
    expect(await rows('--for pod/web --types warning')).toEqual([]);
    expect(await rows('--for pod/web --types Normal,Warning')).toHaveLength(all.length);
    expect((await rig.run('events --for web')).err).toMatch(/^error: --for must be in resource\/name form/);
    expect((await rig.run('events --types Bad')).err).toMatch(/^error: valid --types are Normal or Warning/);
  });
});

test('describe matches a name prefix and prints Events last', async () => {
  await rig.run('apply -f pod.yaml', { files });
  await running('nginx-pod');
  const { code, out } = await rig.run('describe pod nginx');
  expect(code).toBe(0);
  expect(out).toMatch(
    /^Name: {13}nginx-pod\nNamespace: {8}default\nPriority: {9}0\nService Account: {2}default\n/,
  );
  expect(out.trimEnd().split('\n').at(-1)).toMatch(
    /^ {2}Normal {2}Scheduled {2}\d+s {4}default-scheduler {2}Successfully assigned default\/nginx-pod to n1$/,
  );
  expect((await rig.run('describe nodes')).out).toContain('Non-terminated Pods:          (1 in total)\n');
  expect(await rig.run('describe pods zzz')).toEqual({
    code: 1,
    out: '',
    err: 'Error from server (NotFound): pods "zzz" not found\n',
  });
});

describe('logs', () => {
  test('reads the default container or a named one', async () => {
    rig.logs = (request) => [`${request.container} ${request.tailLines ?? 'all'} `, 'done\n'];
    const two = {
      'two.yaml': podManifest('two').replace(
        '[{name: a, image: b}]',
        '[{name: a, image: b}, {name: c, image: d}]',
      ),
    };
    await rig.run('apply -f two.yaml', { files: two });
    await running('two');
    expect(await rig.run('logs two --tail=5')).toEqual({
      code: 0,
      out: 'a 5 done\n',
      err: 'Defaulted container "a" out of: a, c\n',
    });
    expect(await rig.run('logs pod/two -c c')).toEqual({ code: 0, out: 'c all done\n', err: '' });
    expect(await rig.run('logs two -c nope')).toEqual({
      code: 1,
      out: '',
      err: 'error: container nope is not valid for pod two\n',
    });
    expect(await rig.run('logs nope')).toMatchObject({
      code: 1,
      err: 'Error from server (NotFound): pods "nope" not found\n',
    });
  });
});

describe('facts', () => {
  test('prints one readable line per fact', async () => {
    const facts = rig.spawn('facts pods --count 2');
    await rig.run('apply -f pod.yaml', { files });
    const { code, out } = await facts.outcome;
    expect(code).toBe(0);
    expect(out.trimEnd().split('\n')).toEqual([
      expect.stringMatching(/^\d\d:\d\d:\d\d\.\d{3} {2}pod default\/nginx-pod {2}created .*#\d+$/),
      expect.stringMatching(/^\d\d:\d\d:\d\d\.\d{3} {2}pod default\/nginx-pod {2}scheduled .*#\d+$/),
    ]);
  });
  test('prints CloudEvents with -o json', async () => {
    const facts = rig.spawn('facts pod/two -o json --count 1');
    await rig.run('apply -f all.yaml', {
      files: { 'all.yaml': `${podManifest('one')}---\n${podManifest('two')}` },
    });
    const fact = JSON.parse((await facts.outcome).out);
    expect(fact).toMatchObject({
      specversion: '1.0',
      type: 'dev.troupe.pod.created',
      subject: 'pods.default.two',
    });
  });
  test('runs until it is interrupted', async () => {
    const facts = rig.spawn('facts');
    await rig.run('apply -f pod.yaml', { files });
    await facts.printed(/created/);
    facts.stop();
    expect((await facts.outcome).code).toBe(0);
  });
});

test('version prints the client and server versions', async () => {
  expect(await rig.run('version')).toEqual({
    code: 0,
    out: `Client Version: v9.9.9\nServer Version: v${VERSION}\n`,
    err: '',
  });
  expect(JSON.parse((await rig.run('version --client -o json')).out)).toEqual({ clientVersion: 'v9.9.9' });
});

test('api-resources lists the kinds as a table, as names and as JSON', async () => {
  const { out } = await rig.run('api-resources');
  const rows = out.split('\n').map((line) => line.split(/ +/));
  expect(rows[0]).toEqual(['NAME', 'SHORTNAMES', 'APIVERSION', 'NAMESPACED', 'KIND']);
  expect(rows).toContainEqual(['configmaps', 'cm', 'v1', 'true', 'ConfigMap']);
  expect((await rig.run('api-resources -o name --namespaced=false')).out.split('\n')).toEqual([
    'apiservices.apiregistration.k8s.io',
    'certificatesigningrequests.certificates.k8s.io',
    'clusterrolebindings.rbac.authorization.k8s.io',
    'clusterroles.rbac.authorization.k8s.io',
    'csidrivers.storage.k8s.io',
    'csinodes.storage.k8s.io',
    'customresourcedefinitions.apiextensions.k8s.io',
    'deviceclasses.resource.k8s.io',
    'flowschemas.flowcontrol.apiserver.k8s.io',
    'ingressclasses.networking.k8s.io',
    'ipaddresses.networking.k8s.io',
    'mutatingwebhookconfigurations.admissionregistration.k8s.io',
    'namespaces',
    'nodes',
    'persistentvolumes',
    'priorityclasses.scheduling.k8s.io',
    'prioritylevelconfigurations.flowcontrol.apiserver.k8s.io',
    'resourceslices.resource.k8s.io',
    'runtimeclasses.node.k8s.io',
    'servicecidrs.networking.k8s.io',
    'storageclasses.storage.k8s.io',
    'validatingadmissionpolicies.admissionregistration.k8s.io',
    'validatingadmissionpolicybindings.admissionregistration.k8s.io',
    'validatingwebhookconfigurations.admissionregistration.k8s.io',
    'volumeattachments.storage.k8s.io',
    'volumeattributesclasses.storage.k8s.io',
    'volumesnapshotclasses.snapshot.storage.k8s.io',
    'volumesnapshotcontents.snapshot.storage.k8s.io',
    '',
  ]);
  const { resources } = JSON.parse((await rig.run('api-resources -o json')).out);
  expect(resources.find(({ kind }: { kind: string }) => kind === 'Pod')).toMatchObject({
    name: 'pods',
    namespaced: true,
  });
});

import { ManualClock } from '../../../messaging/memory/index.ts';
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
const named = (name: string, labels = '{}') =>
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

describe('apply', () => {
  test('prints created, unchanged or configured for each object', async () => {
    expect(await rig.run('apply -f pod.yaml', { files })).toEqual({
      code: 0,
      out: 'pod/nginx-pod created\n',
      err: '',
    });
    expect(await rig.run('apply -f pod.yaml', { files })).toEqual({
      code: 0,
      out: 'pod/nginx-pod unchanged\n',
      err: '',
    });
    const changed = { 'pod.yaml': NGINX.replace('name: nginx-pod', 'name: nginx-pod\n  labels: {a: b}') };
    expect(await rig.run('apply -f pod.yaml', { files: changed })).toEqual({
      code: 0,
      out: 'pod/nginx-pod configured\n',
      err: '',
    });
    expect(await rig.run('apply -f - -o name', { files: { '-': named('two') } })).toMatchObject({
      out: 'pod/two\n',
    });
  });

  test('applies valid objects, and reports the file, line and field path of invalid ones', async () => {
    const manifests = [
      NGINX,
      NGINX.replace('image: nginx', 'imagee: nginx').replace('nginx-pod', 'typo'),
      'apiVersion: v1\nkind: Pod\nmetadata:\n  name: empty\nspec:\n  containers:\n  - name: a\n',
      'apiVersion: v1\nkind: Foo\nmetadata:\n  name: foo\n',
      named('last'),
    ].join('---\n');
    const { code, out, err } = await rig.run('apply -f all.yaml', { files: { 'all.yaml': manifests } });
    expect(code).toBe(1);
    expect(out).toBe('pod/nginx-pod created\npod/last created\n');
    expect(err.trimEnd().split('\n')).toEqual([
      'Error from server (BadRequest): error when applying "all.yaml:12": ' +
        'all.yaml:19: unknown field "spec.containers[0].imagee"',
      'The Pod "empty" is invalid: all.yaml:29: spec.containers[0].image: Required value',
      'error: resource mapping not found for name: "foo" namespace: "" from "all.yaml:31": ' +
        'no matches for kind "Foo" in version "v1"',
    ]);
  });

  test('--validate=warn warns about unknown fields, and --validate=ignore ignores them', async () => {
    const typo = { 'pod.yaml': NGINX.replace('spec:', 'spec:\n  colour: red') };
    expect(await rig.run('apply -f pod.yaml --validate=warn', { files: typo })).toEqual({
      code: 0,
      out: 'pod/nginx-pod created\n',
      err: 'Warning: unknown field "spec.colour"\n',
    });
    expect(await rig.run('apply -f pod.yaml --validate=ignore', { files: typo })).toMatchObject({
      code: 0,
      err: '',
    });
  });

  test('reports the line of a YAML error, and continues with other files', async () => {
    const broken = { 'bad.yaml': 'a: [\nb', 'pod.yaml': NGINX };
    const { code, out, err } = await rig.run('apply -f bad.yaml -f pod.yaml', { files: broken });
    expect({ code, out }).toEqual({ code: 1, out: 'pod/nginx-pod created\n' });
    expect(err).toMatch(/^error: error parsing bad.yaml: line \d+: /);
  });

  test('rejects an object over the NATS payload limit, and applies the others', async () => {
    const big = `${named('big')
      .trimEnd()
      .replace('labels: {}', `annotations: {a: ${'x'.repeat(2_000_000)}}`)}\n---\n${NGINX}`;
    const { code, out, err } = await rig.run('apply -f big.yaml', { files: { 'big.yaml': big } });
    expect({ code, out }).toEqual({ code: 1, out: 'pod/nginx-pod created\n' });
    expect(err).toMatch(
      /^Error from server \(RequestEntityTooLarge\): error when applying "big.yaml:1": .* limit of 1048576\b/,
    );
  });

  test('dry runs store nothing', async () => {
    expect(await rig.run('apply -f pod.yaml --dry-run=client', { files })).toMatchObject({
      out: 'pod/nginx-pod created (dry run)\n',
    });
    expect(await rig.run('apply -f pod.yaml --dry-run=server', { files })).toMatchObject({
      out: 'pod/nginx-pod created (server dry run)\n',
    });
    expect(await rig.run('get pods')).toEqual({
      code: 0,
      out: '',
      err: 'No resources found in default namespace.\n',
    });
  });

  test('rejects an object whose namespace differs from --namespace', async () => {
    const lab = { 'pod.yaml': NGINX.replace('name: nginx-pod', 'name: nginx-pod\n  namespace: lab') };
    const { code, err } = await rig.run('apply -f pod.yaml -n other', { files: lab });
    expect(code).toBe(1);
    expect(err).toBe(
      'error: the namespace from the provided object "lab" does not match the namespace "other". ' +
        "You must pass '--namespace=lab' to perform this operation.\n",
    );
  });
});

test('create rejects an object that already exists', async () => {
  expect(await rig.run('create -f pod.yaml', { files })).toEqual({
    code: 0,
    out: 'pod/nginx-pod created\n',
    err: '',
  });
  expect(await rig.run('create -f pod.yaml', { files })).toEqual({
    code: 1,
    out: '',
    err:
      'Error from server (AlreadyExists): error when creating "pod.yaml:1": pods "nginx-pod" ' +
      'already exists\n',
  });
});

describe('delete', () => {
  test('waits until the object is deleted', async () => {
    await rig.run('apply -f pod.yaml', { files });
    await running('nginx-pod');
    expect(await rig.run('delete -f pod.yaml', { files })).toEqual({
      code: 0,
      out: 'pod "nginx-pod" deleted\n',
      err: '',
    });
    expect((await rig.client.list('pods')).items).toEqual([]);
    expect(await rig.run('delete pod nginx-pod')).toEqual({
      code: 1,
      out: '',
      err: 'Error from server (NotFound): pods "nginx-pod" not found\n',
    });
    expect(await rig.run('delete pod nginx-pod --ignore-not-found')).toEqual({ code: 0, out: '', err: '' });
  });

  test('deletes by label selector and with --all', async () => {
    const all = { 'all.yaml': `${named('web', '{app: web}')}---\n${named('db')}---\n${named('job')}` };
    await rig.run('apply -f all.yaml', { files: all });
    expect(await rig.run('delete pods -l app=web')).toMatchObject({ code: 0, out: 'pod "web" deleted\n' });
    expect(await rig.run('delete pods --all -o name')).toMatchObject({ code: 0, out: 'pod/db\npod/job\n' });
    expect(await rig.run('delete pods --all')).toEqual({ code: 0, out: '', err: 'No resources found\n' });
  });

  test('stops waiting after --timeout, and shows progress on a terminal', async () => {
    await rig.run('apply -f pod.yaml', { files });
    await running('nginx-pod');
    // With an unresponsive agent, the pod is never removed.
    rig.silenceNode();
    const clock = new ManualClock();
    const waiting = rig.spawn('delete pod nginx-pod --timeout=3s', { tty: true, clock });
    await waiting.printed(/deleted/);
    await clock.advance(2_500);
    await clock.advance(500);
    expect(await waiting.outcome).toEqual({
      code: 1,
      out: 'pod "nginx-pod" deleted\n',
      err:
        '\r[Kwaiting for pod "nginx-pod" to terminate (1s)\r[Kwaiting for pod "nginx-pod" to terminate ' +
        '(2s)\r[Kerror: timed out waiting for the condition on pods/nginx-pod\n',
    });
    expect(await rig.run('delete pod nginx-pod --wait=false')).toMatchObject({ code: 0 });
  });
});

test.each(['apply', 'create'])('%s accepts an exported object, and warns of a repeated key', async (verb) => {
  const text =
    'apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a, name: b, uid: x, resourceVersion: "42"}\n';
  expect(await rig.run(`${verb} -f a.yaml`, { files: { 'a.yaml': text } })).toEqual({
    code: 0,
    out: 'configmap/b created\n',
    err: 'Warning: a.yaml:3: duplicate key "name"; the last value is used\n',
  });
});

describe('patch', () => {
  test('changes the given fields, and reports when nothing changed', async () => {
    await rig.run('apply -f pod.yaml', { files });
    await running('nginx-pod');
    const patch = `patch pod nginx-pod -p '{"metadata":{"labels":{"tier":"front"}}}'`;
    expect(await rig.run(patch)).toEqual({ code: 0, out: 'pod/nginx-pod patched\n', err: '' });
    expect(await rig.run(patch)).toMatchObject({ out: 'pod/nginx-pod patched (no change)\n' });
    const yaml = { 'p.yaml': 'metadata:\n  labels:\n    tier: null\n' };
    const named = await rig.run('patch pod/nginx-pod --patch-file p.yaml -o yaml', { files: yaml });
    expect([named.code, named.out.includes('tier')]).toEqual([0, false]);
  });

  test('merges lists by key, and records its field manager', async () => {
    await rig.run('apply -f pod.yaml', { files });
    const { out } = await rig.run(
      `patch pod nginx-pod -o json -p 'spec: {containers: [{name: nginx, image: new}]}'`,
    );
    expect(JSON.parse(out).spec.containers).toMatchObject([{ image: 'new', ports: [{ containerPort: 80 }] }]);
    expect(out).not.toContain('managedFields');
    const shown = await rig.run('get pod nginx-pod -o yaml --show-managed-fields');
    expect(shown.out.match(/(?<=manager: ).*/g)).toEqual(['troupe-client-side-apply', 'troupe-patch']);
  });

  test('--subresource=status changes the status and the labels', async () => {
    await rig.run('apply -f pod.yaml', { files });
    const body =
      '{"status":{"conditions":[{"type":"a.b/c","status":"True"}]},"metadata":{"labels":{"a":"b"}}}';
    const { out } = await rig.run(`patch pod nginx-pod --subresource=status -o json -p '${body}'`);
    const pod = JSON.parse(out);
    expect(pod.metadata.labels).toEqual({ a: 'b' });
    expect(pod.status.conditions).toContainEqual(expect.objectContaining({ type: 'a.b/c', status: 'True' }));
  });

  test.each([
    ['patch pod a', 'error: must specify --patch or --patch-file containing the contents of the patch'],
    ['patch pod -p {}', 'error: resource(s) were provided, but no name was specified'],
    ['patch pod a -p []', 'error: the patch must be one object'],
    ['patch pod a -p {} --type xml', 'error: --type must be one of [json merge strategic], not "xml"'],
    ['patch pod a -p {} --subresource x', 'error: invalid subresource value: "x". Must be one of [status]'],
    ['patch pod a -p {}', 'Error from server (NotFound): pods "a" not found'],
  ])('rejects troupe %s', async (line, message) => {
    const { code, err } = await rig.run(line);
    expect([code, err.split('\n')[0]]).toEqual([1, message]);
  });
});

test.each([
  'apply --dry-run -f pod.yaml',
  'create --dry-run -f pod.yaml',
  'create deployment --dry-run web --image=nginx',
  'expose --dry-run pod a --port=80',
  'label --dry-run pod a b=c',
  'annotate --dry-run pod a b=c',
  'patch --dry-run pod a -p {"metadata":{"labels":{"b":"c"}}}',
  'taint --dry-run node n1 b=c:NoSchedule',
  'cordon --dry-run n1',
  'uncordon --dry-run n1',
  'drain n1 --force --dry-run',
])('"%s" succeeds and stores nothing', async (line) => {
  await rig.client.apply(named('a', '{app: a}'));
  await running('a');
  const stored = async () => (await rig.run('get pods,nodes,services,deployments -o json')).out;
  const before = await stored();
  expect(await rig.run(line, { files })).toMatchObject({ code: 0, out: expect.stringContaining('dry run)') });
  expect(await stored()).toBe(before);
});

// The kubectl command that is printed for what `troupe` lacks. specs/system/doctor-without-root.spec.ts runs some.
import { Rig } from './rig.ts';

let rig: Rig;
beforeAll(async () => {
  rig = await Rig.start();
});
afterAll(() => rig.stop());

const DEV = '/state/troupe/dev/kubeconfig';

async function advice(line: string, env: Record<string, string> = {}): Promise<string | undefined> {
  const { code, err } = await rig.run(line, { env: { XDG_STATE_HOME: '/state', TROUPE_SERVER: '', ...env } });
  expect(code).toBe(1);
  return /^\tkubectl --kubeconfig (.*)/m.exec(err)?.[1];
}

test.each([
  'run web --image=nginx -- app --server x',
  '-n shop wait --for=delete node n1',
  'set image deployment/web main=nginx:2',
  'create serviceaccount shop',
  'create role reader --verb=get,list --resource pods',
  'apply view-last-applied pod/web',
  "get pods -o 'jsonpath={.items[*].metadata.name}'",
  "get pods '-o=jsonpath=$(id);'",
  'get pods --output=custom-columns=NAME:.metadata.name',
  "get pods -ogo-template --template '{{.kind}}'",
  'label pod web a=b -o yaml',
  'delete pod web --dry-run',
  'scale deployment web --replicas=2 --dry-run=server',
])('"%s" is repeated for kubectl', async (line) => {
  expect(await advice(line)).toBe(`${DEV} ${line}`);
});

test.each([
  ['--cluster lab edit pod/a', {}, '/state/troupe/lab/kubeconfig'],
  ['edit pod/a', { TROUPE_CLUSTER: 'lab' }, '/state/troupe/lab/kubeconfig'],
  ["edit '--context-file=/a b/context.json' pod/a", {}, "'/a b/kubeconfig'"],
  ['edit --context-file=/tmp pod/a', {}, 'FILE'],
  ['--server nats://app:secret@127.0.0.1 --tlsfirst edit pod/a', {}, 'FILE'],
  ['edit pod/a', { NATS_URL: 'nats://127.0.0.1' }, 'FILE'],
])('"%s" with %j names the same cluster', async (line, env, path) => {
  expect(await advice(line, env)).toBe(`${path} edit pod/a`);
});

test('--directory names no other cluster, and is not passed on', async () => {
  expect(await advice(`get pods --directory '${import.meta.dirname}' -o kyaml`)).toBe(
    'FILE get pods -o kyaml',
  );
});

test.each([
  [
    'create secret generic s --from-literal a=b -o kyaml',
    'create secret generic s --from-literal=<value> -o kyaml',
  ],
  ['patch secret/s -p{} -o kyaml', 'patch secret/s -p=<value> -o kyaml'],
])('"%s" is printed without its secret', async (line, printed) => {
  expect(await advice(line)).toBe(`${DEV} ${printed}`);
});

test.each(['wiat', 'create nonsense', 'get pods -o xml', 'get pods -o json --foo', 'doctor -o jsonpath=a'])(
  '"%s" gets no advice, because kubectl lacks it too',
  async (line) => expect(await advice(line)).toBeUndefined(),
);

// How commands handle terminal escapes, passwords and empty arguments.
import { parse } from 'yaml';
import { Rig } from './rig.ts';

const ESCAPES = 'one\x1b[2J\r\x9b\x7ftwo\u202e\u2066\u061c\u2028\nthree';
const UNPRINTABLE = /[^\P{Cc}\n\t]|\p{Bidi_Control}|\u2028/u;
/** YAML would print these without quotes, where an escape has no meaning. */
const PLAIN = { word: 'a\u202eb', block: 'a\u200f\nb' };
const ROLE = {
  apiVersion: 'rbac.authorization.k8s.io/v1',
  kind: 'Role',
  metadata: { name: ESCAPES, annotations: { note: ESCAPES, ...PLAIN } },
};

let rig: Rig;
beforeAll(async () => {
  rig = await Rig.start();
  await rig.client.create(ROLE);
  const metadata = { name: 'web', annotations: { 'kubernetes.io/change-cause': ESCAPES } };
  const labels = { app: 'web' };
  const template = { metadata: { labels }, spec: { containers: [{ name: 'c', image: 'nginx' }] } };
  const spec = { replicas: 0, selector: { matchLabels: labels }, template };
  await rig.client.create({ apiVersion: 'apps/v1', kind: 'Deployment', metadata, spec });
  await rig.run('rollout status deployment/web');
});
afterAll(() => rig.stop());

test.each([
  'rollout history deployment/web',
  'get roles -o name',
  'describe roles',
  'label roles --all a=b',
  'apply -f role.json',
  'apply -f unknown.json',
  'apply -f invalid.json',
  'create -f role.json',
  'get roles',
])('%s shows escapes as text', async (line) => {
  const files = {
    'role.json': JSON.stringify(ROLE),
    'invalid.json': JSON.stringify({ ...ROLE, rules: [{}] }),
    'unknown.json': JSON.stringify({ ...ROLE, kind: ESCAPES }),
  };
  const { out, err } = await rig.run(line, { files });
  expect(out + err).toContain('one^[[2J^M\\u009b\\u007ftwo\\u202e\\u2066\\u061c\\u2028\\nthree');
  expect(out + err).not.toMatch(UNPRINTABLE);
  expect(out + err).not.toMatch(/^three/m);
});

test.each(['json', 'yaml'])('-o %s escapes control characters and keeps their value', async (format) => {
  const { out } = await rig.run(`get roles -o ${format}`);
  expect(out).not.toMatch(UNPRINTABLE);
  expect(parse(out).items[0].metadata.annotations).toMatchObject({ note: ESCAPES, ...PLAIN });
});

test.each([
  ['apply -f a.yaml', 'kind: Secret\nstringData:\n  password: *swordfish\n', 'line 3: unknown anchor'],
  ['apply -f a.yaml', 'kind: Secret\nstringData:\n  password: swordfish\n', "'apiVersion' is missing"],
  ['patch secret s --patch-file a.yaml', '{"stringData":{"password":"swordfish"}', 'error parsing a.yaml'],
])('%s does not quote the password in %j', async (line, text, reason) => {
  const { err } = await rig.run(line, { files: { 'a.yaml': text } });
  expect(err).toContain(reason);
  expect(err).not.toContain('swordfish');
});

test.each([
  "delete deployments ''",
  'delete deployments/',
  "delete namespaces ''",
  'delete deployments --selector=',
  'label deployments --selector= c=d',
  'scale deployments --selector= --replicas=1',
  'cordon --selector=',
  'taint nodes --selector= a=b:NoSchedule',
])('%s fails and changes nothing', async (line) => {
  expect(await rig.run(line)).toMatchObject({ code: 1, out: '' });
  const { metadata, spec } = await rig.client.get('deployments', 'web');
  expect([metadata.labels, spec]).toMatchObject([undefined, { replicas: 0 }]);
});

test.each(['', 'default/', '/web'])('the library refuses to delete %j', async (name) => {
  await expect(rig.client.delete('deployments', name)).rejects.toMatchObject({ code: 'BAD_REQUEST' });
});

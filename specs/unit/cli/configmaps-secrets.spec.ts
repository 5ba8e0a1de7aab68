// create, get and describe for ConfigMaps and Secrets.
import { Rig } from './rig.ts';

const CANARY = 'c4n4ry';
const b64 = (text: string) => Buffer.from(text).toString('base64');

let rig: Rig;
beforeEach(async () => {
  rig = await Rig.start();
});
afterEach(() => rig.stop());

const files = {
  'app.conf': 'mode=fast\n',
  'dir/a': 'one',
  'dir/b': '\xff\x00',
  vars: '# no\n\n  A=1 \nB=x=y\nHOME_OF\nC=',
};

test('creates a ConfigMap from literals and files, and prints it like kubectl', async () => {
  const line =
    'create configmap c --from-literal=k=v=w --from-file=app.conf --from-file=key=dir/a --from-file=dir';
  const { out, err } = await rig.run(`${line} --dry-run=client -o yaml`, { files });
  expect(err).toBe('');
  expect(out).toBe(
    [
      'apiVersion: v1',
      'binaryData:',
      '  b: /wA=',
      'data:',
      '  a: one',
      '  app.conf: |',
      '    mode=fast',
      '  k: v=w',
      '  key: one',
      'kind: ConfigMap',
      'metadata:',
      '  name: c',
      '',
    ].join('\n'),
  );
  expect(await rig.run(line, { files })).toEqual({ code: 0, out: 'configmap/c created\n', err: '' });
  const { out: table } = await rig.run('get cm');
  expect(table).toMatch(/^NAME {3}DATA {3}AGE\nc {6}5 {6}\d+s\n$/);
  const { out: page } = await rig.run('describe cm c');
  expect(page).toContain(
    'Data\n====\na:\n----\none\n\napp.conf:\n----\nmode=fast\n\n\nk:\n----\nv=w\n\nkey:\n----\none\n\n\n' +
      'BinaryData\n====\nb: 2 bytes\n',
  );
  expect((await rig.run('delete cm c')).out).toBe('configmap "c" deleted\n');
});

test('--from-env-file reads variables from a file', async () => {
  const { out } = await rig.run('create cm c --from-env-file=vars -o json', {
    files,
    env: { HOME_OF: 'us' },
  });
  expect(JSON.parse(out).data).toEqual({ A: '1 ', B: 'x=y', HOME_OF: 'us', C: '' });
});

test('creates Secrets of each type, and shows their values only in JSON or YAML output', async () => {
  const generic = `create secret generic s --from-literal=password=${CANARY} --from-literal=user=me`;
  expect((await rig.run(generic)).out).toBe('secret/s created\n');
  const docker = `create secret docker-registry d --docker-server=reg --docker-username=me --docker-password=${CANARY}`;
  expect((await rig.run(`${docker} -n default`)).out).toBe('secret/d created\n');
  const { out: table } = await rig.run('get secrets');
  expect(table.replace(/\d+s/g, '1s')).toBe(
    'NAME   TYPE                             DATA   AGE\n' +
      'd      kubernetes.io/dockerconfigjson   1      1s\n' +
      's      Opaque                           2      1s\n',
  );
  const { out: page } = await rig.run('describe secret');
  expect(page).toContain('Type:  Opaque\n\nData\n====\npassword:  6 bytes\nuser:      2 bytes\n');
  expect(page).toMatch(
    /Type: {2}kubernetes\.io\/dockerconfigjson\n\nData\n====\n\.dockerconfigjson: {2}\d+ bytes\n/,
  );
  expect(page).not.toMatch(new RegExp(`${CANARY}|${b64(CANARY)}`));
  const { out: object } = await rig.run('get secret d -o json');
  const config = Buffer.from(JSON.parse(object).data['.dockerconfigjson'], 'base64').toString();
  expect(JSON.parse(config)).toEqual({
    auths: { reg: { username: 'me', password: CANARY, auth: b64(`me:${CANARY}`) } },
  });
  const { out: yaml } = await rig.run(`${generic} --dry-run=client -o yaml -n other`);
  expect(yaml).toBe(
    `apiVersion: v1\ndata:\n  password: ${b64(CANARY)}\n  user: bWU=\nkind: Secret\nmetadata:\n  name: s\n  namespace: other\n`,
  );
});

test('describe hides the last-applied annotation of a Secret', async () => {
  const text = `apiVersion: v1\nkind: Secret\nmetadata: {name: s}\nstringData: {a: ${CANARY}}\n`;
  await rig.run('apply -f s.yaml', { files: { 's.yaml': text } });
  const { out } = await rig.run('describe secret s');
  expect(out).toContain('Annotations:  <none>');
  expect(out).toContain('a:  6 bytes');
});

test.each([
  ['create configmap', 'exactly one NAME is required, got 0'],
  ['create configmap a b', 'exactly one NAME is required, got 2'],
  ['create secret', 'a secret must be generic, tls or docker-registry'],
  ['create ingress x', 'Unexpected args: [ingress x]'],
  [`create secret generic s --from-literal=${CANARY}`, 'invalid literal source, expected key=value'],
  [
    'create secret generic s --from-literal=a=1 --from-literal=a=2',
    'cannot add key "a", another key by that name',
  ],
  ['create cm c --from-literal=..=1', '".." is not a valid key name for a ConfigMap "c": must not be \'..\''],
  ['create cm c --from-file=none', 'error reading none: no such file or directory'],
  ['create cm c --from-file=x=dir', 'cannot give a key name for a directory path'],
  ['create cm c --from-env-file=vars --from-literal=a=1', 'from-env-file cannot be combined with from-file'],
  ['create secret tls t --cert=app.conf', 'key and cert must be specified'],
  [
    'create secret tls t --cert=app.conf --key=app.conf',
    'tls: failed to find any PEM data in certificate input',
  ],
  [
    'create secret docker-registry d --docker-username=me',
    'either --from-file or the combination of --docker-username',
  ],
])('rejects troupe %s', async (line, text) => {
  const { code, out, err } = await rig.run(line, { files });
  expect({ code, out }).toEqual({ code: 1, out: '' });
  expect(err).toContain(`error: ${text}`);
  expect(err).not.toContain(CANARY);
});

// No mistake in setting up `testOperator` or `troupe sim operator` lets a faulty operator pass, and a correct one passes.
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type OperatorTestOptions, testOperator } from 'troupe/lab';
import { resultOf } from '../support/program-result.ts';
import { Rig } from '../unit/cli/rig.ts';

jest.setTimeout(300_000);

type Options = Partial<OperatorTestOptions>;
const directory = mkdtempSync(join(tmpdir(), 'sim-operator-spec-'));
afterAll(() => rmSync(directory, { recursive: true }));

const source = (metadata: object = {}) => [
  {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'a', labels: { copy: 'yes' }, ...metadata },
    data: { text: 'first' },
  },
];
const binding = {
  apiVersion: 'rbac.authorization.k8s.io/v1',
  kind: 'RoleBinding',
  metadata: { name: 'copier' },
  roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', name: 'copier' },
  subjects: [{ kind: 'ServiceAccount', name: 'copier', namespace: 'default' }],
};
const operator = (mode: string) => [process.execPath, 'specs/support/secret-operator.mjs', mode];
const run = (options: Options) =>
  testOperator({
    command: operator('no-retry'),
    manifests: source(),
    idleMs: 200,
    settleMs: 500,
    ...options,
  });

test.concurrent('a correct operator passes three times with default options', async () => {
  const options = { command: operator('correct'), manifests: source() };
  for (const { runs } of await Promise.all([1, 2, 3].map(() => testOperator(options))))
    expect(runs.map(({ outcome }) => outcome)).toEqual(Array(5).fill('passed'));
});

test.concurrent.each<[string, Options, RegExp]>([
  ['none', { only: ['throttle'] }, /Secret default\/a: expected 1, found 0.*\nFAIL/s],
  ['a wrong path of the operator', { command: [process.execPath, 'operater.mjs'] }, /exited with code 1/],
  ['no manifests', { manifests: [] }, /wrote nothing.*\nUNTESTED/s],
  ['a wrong label', { manifests: source({ labels: { cpy: 'yes' } }) }, /wrote nothing/],
  ['a wrong namespace', { manifests: source({ namespace: 'kube-system' }) }, /wrote nothing/],
  [
    'a wrong namespace, for an operator that writes at its start',
    { command: operator('boots'), manifests: source({ namespace: 'kube-system' }), only: ['restart'] },
    /read none of the test's objects, such as ConfigMap kube-system\/a.*\nUNTESTED/s,
  ],
  [
    'no manifests, for an operator that writes at its start',
    { command: operator('boots'), manifests: [], only: ['restart'] },
    /read no object.*\nUNTESTED/s,
  ],
  ['ignoring all that it writes', { ignore: ['Secret'] }, /writes is ignored \(Secret\).*\nUNTESTED/s],
  ['a wrong name in a step', { steps: [{ delete: source({ name: 'b' }) }] }, /not found/],
  [
    'a wrong label in a step',
    { steps: [{ apply: source({ name: 'b', labels: {} }) }], only: ['restart'] },
    /step 1 did not reach the operator.*\nUNTESTED/s,
  ],
  ['a wrong kind in ignore', { ignore: ['Secrets'], only: ['throttle'] }, /\nFAIL/],
  ['a wrong ServiceAccount', { serviceAccount: 'coper' }, /neither create nor bind/],
  [
    'a wrong resource in a fault ID',
    { only: ['throttle:create:secret:1', 'restart'] },
    /Not tested: throttle:create:secret:1 was not reached in 3 runs.*\nUNTESTED/s,
  ],
  [
    'a fault type without its steps',
    { only: ['downtime', 'restart'] },
    /no fault downtime applies.*\nUNTESTED/s,
  ],
  ['rbac without an account', { only: ['rbac', 'restart'] }, /no fault rbac applies.*\nUNTESTED/s],
  [
    'a forgotten ServiceAccount',
    { command: operator('correct'), manifests: [...source(), binding] },
    /Not tested: RBAC was not tested.*default\/copier.*\nUNTESTED/s,
  ],
])('with the mistake "%s", the function rejects', async (_, options, message) => {
  await expect(run(options)).rejects.toThrow(message);
});

test.concurrent('a duplicate that comes after the idle time is found', async () => {
  await expect(
    run({ command: operator('late-duplicate'), only: ['lost-response'], settleMs: 6_000 }),
  ).rejects.toThrow('Secret default/a-*: expected 0, found 1');
});

test.concurrent('an exit that no fault caused is a finding without the values of Secrets, which the test can accept', async () => {
  const manifests = [{ ...source()[0]!, data: { text: 'ends with a line break\n' } }];
  const options = { command: operator('exits'), manifests, only: ['throttle:list:configmaps:1'] };
  expect(await resultOf(run(options))).toMatchObject({
    verdict: 'failed',
    unexpectedExit: { ending: 'exited with code 7', output: 'copied <redacted>' },
  });
  expect((await run({ ...options, accept: ['exit:operator'] })).runs).toMatchObject([{ outcome: 'passed' }]);
});

test.concurrent("an operator that reads ~/.kube/config gets the test's cluster, and the toolchains of its home", async () => {
  let connections = 0;
  await using own = createServer((socket) => {
    connections += 1;
    socket.destroy();
  });
  await once(own.listen(0, '127.0.0.1'), 'listening');
  const home = mkdtempSync(join(directory, 'home-'));
  const data = ['certificate-authority', 'client-certificate', 'client-key'].map(
    (name) => `${name}-data: =\n`,
  );
  const config = `server: https://127.0.0.1:${(own.address() as AddressInfo).port}\n${data.join('')}`;
  for (const name of ['.kube', 'go']) mkdirSync(join(home, name));
  writeFileSync(join(home, '.kube/config'), config);
  writeFileSync(join(home, 'go/version'), '1');
  const command = [
    'sh',
    '-c',
    'test -f ~/go/version && KUBECONFIG=~/.kube/config exec "$@"',
    'sh',
    ...operator('correct'),
  ];
  await run({ command, env: { HOME: home }, only: ['restart'] });
  expect(connections).toBe(0);
  expect([readFileSync(join(home, '.kube/config'), 'utf8'), readdirSync(join(home, 'go'))]).toEqual([
    config,
    ['version'],
  ]);
});

test.concurrent.each([
  ['throttle:list:configmaps:1', 0, 'PASS', 'failures="0" errors="0"'],
  ['throttle:create:secrets:1', 1, 'FAIL', 'failures="1" errors="0"'],
  ['throttle:create:secret:1', 3, 'UNTESTED', 'failures="0" errors="1"'],
])('under %s, the command exits with %i, and its reports say %s', async (fault, code, word, totals) => {
  const rig = await Rig.start();
  const out = join(directory, word);
  const flags = `-f a.json --idle 200ms --settle 500ms --only ${fault} --report ${out} -o junit`;
  const files = { 'a.json': JSON.stringify(source()[0]) };
  const outcome = await rig
    .run(`sim operator ${flags} -- ${operator('no-retry').join(' ')}`, { files })
    .finally(() => rig.stop());
  expect(outcome).toMatchObject({ code, out: expect.stringContaining(totals) });
  expect(readFileSync(join(out, 'junit.xml'), 'utf8')).toBe(outcome.out);
  expect(readFileSync(join(out, 'report.html'), 'utf8')).toContain(`<title>${word} operator`);
});

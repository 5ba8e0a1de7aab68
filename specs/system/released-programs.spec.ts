// The programs of each release that need no running cluster, unchanged, against this build.
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { MAIN } from '../support/real-cluster.ts';
import { nodeIn, ROOT, unpackReleases } from '../support/released-programs.ts';

/** What each program prints. The other files are modules of these, or run in released-examples.spec.ts. */
const OUTPUT: Readonly<Record<string, RegExp>> = {
  '0.1.0/readme-1': /^web 10\.244\.[\s\S]*dev\.troupe\.pod\.deleted pods\.default\.web\n$/,
  '0.1.0/embedding-1': /^Succeeded\n$/,
  '0.1.0/pods-1': /^listening\nuname ran\nexit code 3\n$/,
  '0.1.0/services-1': /EndpointSlice of web: its pod takes connections[\s\S]*"ip":"192\.0\.2\.7"/,
  '0.1.0/volumes-1': /web has data-8gi: \{"storage":"8Gi"\}/,
  '0.2.0/embedding-1': /^Succeeded\n$/,
  '0.2.0/embedding-2': /^3\n$/,
  '0.2.0/embedding-3': /^n1,n2\n$/,
  '0.2.0/embedding-4': /^Running\n01:30\n$/,
  '0.2.0/embedding-5': /^Unknown\n$/,
  '0.2.0/own-kinds-1': /^parcel-\S+\n$/,
  '0.2.0/simulation-2': /^passed: two replicas survive the loss of a node\n$/,
  '0.2.0/examples': /^shipped expired ready\npaid\n$/,
  '0.3.0/custom-kinds-1': /^\{ phase: 'ordered', context: \{ cents: 1200 \} \}\n$/,
  '0.3.0/embedding-4': /^3\n$/,
  '0.3.0/machines-1': /^1200 cents, \S+\n$/,
  '0.3.0/actor-messages-1': /^$/,
  '0.3.0/device-demo':
    /^pump is \w+ at 41 °C after 2 readings\noven is \w+ at 95 °C after 2 readings\npump is offline/,
  '0.3.0/sandbox-demo': /Ada@example\.com reuses [\s\S]*pods: 0\ncus_AbC gets /,
  '0.3.0/saga-seeds': /^1 of 1 seeds? passed\n/,
  '0.3.0/examples': /^shipped expired ready\npaid\n$/,
  '0.4.0/readme-1': /^paid\n$/,
  '0.4.0/embedding-5': /^gpu-1,gpu-2,n1,n2\n$/,
  '0.4.0/handlers-1': /^1200\nreceipt for 1200 cents\n$/,
  '0.4.0/kinds-1': /^\{ phase: 'ordered', context: \{ cents: 1200 \} \}\n$/,
  '0.5.0/actor-logs-1': /^1 Ada Hello\n$/,
  '0.5.0/concepts-1': /^true true false\ntrue\n$/,
  '0.5.0/handlers-1': /^4200\nover the daily limit\n800\n3400\n$/,
  '0.5.0/handlers-4': /^shipped 1200\n$/,
  '0.5.0/device-demo':
    /^pump is \w+ at 41 °C after 2 readings\noven is \w+ at 95 °C after 2 readings\npump is offline/,
};

/** Uses the example kinds that have no program of their own. */
const EXAMPLES = `
import { startCluster } from 'troupe';
import { Database } from './database.js';
import { Order } from './order.js';
import { Payment } from './payment.js';
const cluster = await startCluster({ definitions: [Order, Database, Payment], time: 'virtual' });
const actors = [cluster.actor(Order, 'paid'), cluster.actor(Order, 'unpaid'), cluster.actor(Database, 'main')];
for (const order of actors.slice(0, 2)) await order.apply({ cents: 1, payWithinSeconds: 30 });
await actors[0].ask({ type: 'pay', payment: 'card' });
await actors[2].apply({ image: 'redis', replicas: 2 });
await cluster.actor(Payment, 'first').apply({ cents: 1 });
await cluster.actor(Payment, 'first').ask({ type: 'confirm' });
await cluster.advance('1m');
const phaseOf = async (actor) => (await actor.get()).status.phase;
console.log(...(await Promise.all(actors.map(phaseOf))));
console.log(await phaseOf(cluster.actor(Payment, 'first')));
await cluster.close();`;

/** One process runs them all, since loading the library takes longer than most of them. */
const RUNNER = `
const tests = [];
process.env.NATS_URL = 'memory';
globalThis.test = (title, body) => tests.push(body().then(() => console.log('passed:', title)));
const programs = process.argv.splice(2, Infinity, '1');
for (const program of programs) {
  console.log('\\0' + program);
  await import('./' + program + '.js').then(() => Promise.all(tests.splice(0))).catch((error) => console.log(error));
}
process.stdout.write('', () => process.exit());`;

let folder: string;
const node = (...args: string[]) => nodeIn(folder, ...args);

beforeAll(() => {
  folder = unpackReleases();
  writeFileSync(join(folder, 'run.js'), RUNNER);
  for (const release of ['0.2.0', '0.3.0']) writeFileSync(join(folder, release, 'examples.js'), EXAMPLES);
});

afterAll(() => rmSync(folder, { recursive: true, force: true }));

test('the programs of every release compile', async () => {
  const compilerOptions = { paths: {}, types: ['node'], noUnusedLocals: false, noUnusedParameters: false };
  const tsconfig = { extends: join(ROOT, 'tsconfig.json'), compilerOptions, include: ['0.*/*.ts'] };
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(tsconfig));
  expect(await node(join(ROOT, 'node_modules/typescript/bin/tsc'), '-p', folder)).toBe('');
}, 180_000);

test('the programs of every release print what they did then', async () => {
  const sections = (await node('run.js', ...Object.keys(OUTPUT))).split('\0').slice(1);
  const printed = Object.fromEntries(sections.map((section) => section.split(/\n(.*)/s, 2)));
  const expected = Object.entries(OUTPUT).map(([program, pattern]) => [
    program,
    expect.stringMatching(pattern),
  ]);
  expect(printed).toEqual(Object.fromEntries(expected));
}, 240_000);

test('the tutorial of 0.4.0 prints what it did then', async () => {
  const inMemory = '--import=data:text/javascript,process.env.NATS_URL="memory"';
  expect(await node(inMemory, '0.4.0/main.js', 'add', '500')).toBe('500 cents in the cart\n');
});

const FAULTS = '--idle 500ms --settle 1s --only lost-response:create:configmaps:1';

test.each([
  ['0.2.0', 'run -f single.yaml --scenario node-loss.yaml --seeds 4', /service-available.*exit code 1$/s],
  ['0.2.0', 'run -f spread.yaml --scenario node-loss.yaml --seeds 1', /^PASS/m],
  ['0.2.0', 'run -f spread.yaml --scenario rollout.yaml --seeds 1', /service-available.*exit code 1$/s],
  ['0.2.0', 'run -f probed.yaml --scenario rollout.yaml --seeds 1', /^PASS/m],
  [
    '0.2.0',
    'run -f payment.yaml --module payment.ts --scenario host-crash.yaml --seeds 1',
    /the card was charged 2 times.*exit code 1$/s,
  ],
  ['0.3.0', 'check shop.yaml', /ERROR pdb-blocks-drain.*exit code 1$/s],
  ['0.3.0', `operator -f site.yaml ${FAULTS} -- node buggy.mjs`, /expected 1, found 2.*exit code 1$/s],
  ['0.3.0', `operator -f site.yaml ${FAULTS} -- node fixed.mjs`, /^PASS/m],
])(
  'with the files of %s, troupe sim %s has the verdict that it had then',
  async (release, words, verdict) => {
    expect(await nodeIn(join(folder, release), MAIN, 'sim', ...words.split(' '))).toMatch(verdict);
  },
  180_000,
);

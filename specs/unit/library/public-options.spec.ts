// Every public function refuses an unknown or invalid option, and a store or cluster that is not set. The functions are
// found in the exports of the entry points and in the methods of their handles, so a new one is checked too.
import { createMachine, fromPromise } from 'xstate';
import * as browser from '../../../browser/index.ts';
import * as troupe from '../../../index.ts';
import * as lab from '../../../lab/index.ts';
import * as actors from '../../../library/actors/index.ts';

const machine = createMachine({ initial: 'off', states: { off: { on: { toggle: 'on' } }, on: {} } });
const Lamp = troupe.defineKind({ kind: 'Lamp', machine });
const logger = { debug() {}, info() {}, warn() {}, error() {} };
const spec = { containers: [{ name: 'main', image: 'app' }] };
const POD = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'a' }, spec };
const labels = { app: 'a' };
const OPTIONS = /^(options|policy|query|selector|definition)\b|\.\.\.options \}/;

/** The other arguments, by the name of their parameter, or by `OWNER.METHOD PARAMETER`. */
const ARGUMENTS: Record<string, unknown> = {
  app: { kinds: [Lamp] },
  apply: () => {},
  archive: 'a.tar',
  command: ['true'],
  condition: () => true,
  content: '',
  delayMs: 1,
  desired: POD,
  edit: {},
  event: { type: 'toggle' },
  file: {
    apiVersion: 'lab.troupe.dev/v1',
    kind: 'Replay',
    stepHashes: '',
    requires: { kinds: [], invariants: [] },
  },
  id: 'a',
  ids: {},
  kind: 'pods',
  localPath: __filename,
  logic: fromPromise(async () => {}),
  name: 'a',
  object: POD,
  patch: {},
  path: '/a',
  port: 80,
  predicate: () => true,
  source: {},
  subject: 'a',
  target: 'pod/a',
  url: '/actors/lamps/a',
  verb: 'pause',
  'app kind': Lamp,
  'lamps object': { metadata: { name: 'b' } },
  'cluster.actors { kind }': Lamp,
  'cluster.failures kind': Lamp,
  'cluster.scale kind': 'deployments',
  'faults name': 'n1',
  'lab.parseScenario file': 'a',
};

/** The options that a function checks first. */
const REQUIRED: Record<string, object> = {
  'actors.upgradeState': { name: 'same', up: (state: object) => state, down: (state: object) => state },
  'actors.connectApp': { kinds: [Lamp], nats: 'nats://127.0.0.1:1' },
  'actors.defineHandlers': { kind: 'Tab', state: {}, handlers: { add: async () => {} } },
  'actors.defineKind': { kind: 'Lamp', machine },
  'actors.serve': { kinds: [Lamp] },
  'troupe.defineKind': { kind: 'Lamp', machine },
  'troupe.hostKinds': { definitions: [Lamp] },
  'lab.runSeed': { objects: [], scenario: lab.defaultScenario(), seed: 1 },
  'lab.checkDeterminism': { objects: [], scenario: lab.defaultScenario(), seed: 1 },
};

/** They have a parameter with the name of options, but users do not pass options there. */
const SKIPPED = /\.(untilFinal|defineLog|TroupeError)$|^pods.untilUpgraded/;

/** The text of each parameter of a function, or of the constructor of a class. */
function parametersOf(source: string): string[] {
  const start = source.startsWith('class') ? source.indexOf('constructor(') : 0;
  if (start < 0) return [];
  const parameters = [''];
  let depth = 0;
  for (const character of source.slice(source.indexOf('(', start) + 1)) {
    if ('([{'.includes(character)) depth += 1;
    if (')]}'.includes(character) && --depth < 0) break;
    if (character === ',' && depth === 0) parameters.push('');
    else parameters[parameters.length - 1] += character;
  }
  return parameters.map((text) => text.trim());
}

type Call = (options: object) => Promise<unknown>;

function callsOf(owner: string, object: any): [string, Call][] {
  const names = new Set<string>();
  for (let one = object; one && one !== Object.prototype; one = Object.getPrototypeOf(one))
    for (const [name, { get }] of Object.entries(Object.getOwnPropertyDescriptors(one)))
      if (name !== 'constructor' && (!get || one === object)) names.add(name);
  return [...names].flatMap((name): [string, Call][] => {
    const [title, source] = [`${owner}.${name}`, String(typeof object[name] === 'function' && object[name])];
    const parameters = parametersOf(source);
    if (SKIPPED.test(title) || !parameters.some((text) => OPTIONS.test(text))) return [];
    const call = async (options: object) => {
      const values = parameters.map((text) => {
        if (OPTIONS.test(text)) return { ...REQUIRED[title], ...options };
        const parameter = text.split(' =')[0]!;
        return (
          ARGUMENTS[`${title} ${parameter}`] ?? ARGUMENTS[`${owner} ${parameter}`] ?? ARGUMENTS[parameter]
        );
      });
      const result = await (source.startsWith('class')
        ? new object[name](...values)
        : object[name](...values));
      // A stream can check its options when it is read.
      if (!result?.[Symbol.asyncIterator]) return;
      await Promise.all([result[Symbol.asyncIterator]().next(), object.advance?.(1_000)]);
    };
    return [[title, call]];
  });
}

const messageOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'accepted',
    ({ code, message }) => (['BAD_REQUEST', 'INVALID'].includes(code) ? message : `failed with ${code}`),
  );

/** Passes an unknown option, and then an invalid value for each option that the error lists. */
async function faultsOf([title, call]: [string, Call]): Promise<string[]> {
  const refusal = await messageOf(call({ misspelt: 's3cret' }));
  if (!refusal.includes('misspelt') || refusal.includes('s3cret')) return [`${title} misspelt: ${refusal}`];
  const faults: string[] = [];
  for (const name of /(?:options:|options are) ([\w, ]+)/.exec(refusal)?.[1]?.split(', ') ?? []) {
    // The host lists the command of `exec`, which the client takes as an argument.
    if (name === 'command' && title === 'cluster.exec') continue;
    const message = await messageOf(call({ [name]: Number.NaN }));
    if (!message.includes(name)) faults.push(`${title} ${name}: ${message}`);
  }
  return faults;
}

async function expectNoFaults(owners: Record<string, object>, some: string[]): Promise<void> {
  const calls = Object.entries(owners).flatMap(([owner, object]) => callsOf(owner, object));
  expect(calls.map(([title]) => title)).toEqual(expect.arrayContaining(some));
  const faults: string[] = [];
  for (const call of calls) faults.push(...(await faultsOf(call)));
  expect(faults).toEqual([]);
}

beforeEach(() => {
  // A call that wrongly continues must find no cluster of this computer.
  jest.replaceProperty(process, 'env', { XDG_STATE_HOME: '/dev/null', XDG_CONFIG_HOME: '/dev/null' });
});
afterEach(() => jest.restoreAllMocks());

test('each function of the entry points refuses an unknown or invalid option', () =>
  expectNoFaults({ troupe, actors, browser, lab }, [
    'troupe.Client',
    'troupe.hostKinds',
    'troupe.startHost',
    'actors.withRetry',
    'browser.remoteLog',
    'lab.replay',
  ]));

test('each method of a cluster, an app and their handles refuses an unknown or invalid option', async () => {
  await using cluster = await troupe.startCluster({ time: 'virtual', definitions: [Lamp], logger });
  await using app = await actors.serve({ kinds: [Lamp], time: 'virtual', logger });
  const [pods, metadata] = [cluster.resource('pods'), { name: 'a' }];
  const template = { metadata: { labels }, spec: { ...spec, restartPolicy: 'Never' } };
  await pods.create(POD as never);
  await cluster.resource('jobs').create({ metadata, spec: { template } });
  await cluster
    .resource('deployments')
    .create({ metadata, spec: { selector: { matchLabels: labels }, template: { ...template, spec } } });
  await app.actor(Lamp, 'a').send({ type: 'toggle' });
  await cluster.advance('10s');
  const deployment = cluster.resource('deployments').ref('a');
  const owners = {
    app,
    pods,
    lamps: app.resource(Lamp),
    deployment,
    pod: pods.ref('a'),
    job: cluster.resource('jobs').ref('a'),
    rollout: deployment.rollout,
    faults: cluster.faults,
    streams: app.streams,
    actor: app.actor(Lamp, 'a'),
    set: app.actors(Lamp, { fieldSelector: 'state=on' }),
    projection: await app.project(Lamp, { name: 'b', prune() {} }, () => {}),
    cluster,
  };
  await expectNoFaults(owners, ['cluster.apply', 'app.project', 'actor.ask', 'pod.run', 'job.untilComplete']);
});

test('a function without options refuses them', async () => {
  const Tab = actors.defineHandlers({ kind: 'Tab', state: {}, mutations: { add: () => 1 } });
  await using app = await actors.serve({ kinds: [Tab], time: 'virtual', logger });
  await using cluster = await troupe.startCluster({ time: 'virtual', nodes: 0, logger });
  const projection = await app.project(Tab, { name: 'a', prune() {} }, () => {});
  const call = async (owner: any, name: string, ...values: unknown[]) => owner[name](...values);
  const messages = [
    call(Tab, 'of', app, 'a', { requestId: 'r' }),
    call(app, 'actor', Tab, 'a', { namespace: 'b' }),
    call(cluster, 'actor', Tab, 'a', { namespace: 'b' }),
    call(actors, 'askActor', Tab, 'add', { timeoutMs: 1_000 }),
    call(actors, 'askActor', Tab, { timeout: 1 }),
    call(projection, 'close', { drain: 1 }),
    call(app, 'close', { drain: 1 }),
  ].map(messageOf);
  expect(await Promise.all(messages)).toEqual([
    expect.stringContaining('of takes no options; pass them to each call'),
    expect.stringContaining('actor takes no options'),
    expect.stringContaining('actor takes no options'),
    expect.stringContaining('askActor takes no options; set timeoutMs in the input'),
    expect.stringContaining('askActor takes no options; set timeoutMs in the input'),
    'close takes no options',
    'close takes no options; pass drain to serve',
  ]);
  expect(await Tab.of(app, 'a').add()).toBe(1);
  for (const signal of ['SIGTERM', new Event('abort'), new Error('closed')]) await call(app, 'close', signal);
});

describe.each([undefined, ''])('a variable that is %j', (unset) => {
  const TARGET = ['servers', 'context', 'connection', 'jsDomain', 'jsApiPrefix'];
  const STORE = ['nats', 'directory', 'cluster'];
  const kinds = [Lamp];
  test.each<[string, string[], (options: any) => unknown]>([
    ['serve', STORE, (options) => actors.serve({ kinds, ...options })],
    ['serve with nats', TARGET, (nats) => actors.serve({ kinds, nats })],
    ['connectApp', STORE, (options) => actors.connectApp({ kinds, ...options })],
    ['connectApp with nats', TARGET, (nats) => actors.connectApp({ kinds, nats })],
    ['startCluster', [...STORE, 'runtime'], troupe.startCluster],
    ['startCluster with nats', TARGET, (nats) => troupe.startCluster({ nats })],
    ['connect', [...TARGET, 'nats', 'cluster', 'contextFile'], troupe.connect],
    [
      'hostKinds',
      [...TARGET, 'cluster', 'contextFile'],
      (all) => troupe.hostKinds({ definitions: kinds, ...all }),
    ],
    ['connectNats', ['servers', 'connection', 'jsDomain', 'jsApiPrefix'], troupe.connectNats],
  ])('is refused by %s', async (_title, names, start) => {
    for (const name of names)
      expect(await messageOf((async () => start({ [name]: unset }))())).toMatch(
        `.${name}: is ${unset === '' ? 'empty' : 'undefined'}; if it comes from an environment variable`,
      );
  });
});

test.each([[[]], [['']], [' ']])('the servers %j are refused', async (servers) => {
  const ports = {
    clock: new troupe.ManualClock(),
    random: troupe.seededRandom(1),
    trace: troupe.silentTrace,
  };
  await expect(troupe.connect({ servers })).rejects.toThrow('servers: must be a URL');
  await expect(actors.serve({ kinds: [Lamp], nats: servers })).rejects.toThrow('nats: must be a URL');
  expect(() => troupe.connectNats({ ...ports, name: 'a', servers })).toThrow('servers: must be a URL');
});

test('connect says what to pass in place of nats', async () => {
  await expect(troupe.connect({ nats: 'nats://a' } as object)).rejects.toThrow(
    /options.nats: .*pass servers/,
  );
});

test.each<[string, (options: any) => Promise<{ close(): Promise<void> }>]>([
  ['serve', (options) => actors.serve({ kinds: [Lamp], ...options })],
  ['startCluster', troupe.startCluster],
])('under NODE_ENV=production, %s runs in memory only if it is asked to', async (_title, start) => {
  process.env.NODE_ENV = 'production';
  await expect(start({})).rejects.toThrow(/options.nats: is required under NODE_ENV=production.*"memory"/);
  for (const options of [{ nats: 'memory' }, { time: 'virtual' }]) await (await start(options)).close();
});

test.each<[string, (cluster: troupe.Cluster, object: any) => Promise<unknown>]>([
  ['apply', (cluster, object) => cluster.apply(JSON.stringify(object))],
  ['create', (cluster, object) => cluster.create({ ...object, metadata: { name: 'b' } })],
  ['replace', (cluster, object) => cluster.replace(object)],
  ['patch', (cluster, object) => cluster.patch('configmaps', 'a', object)],
  [
    'a handle',
    (cluster, object) => cluster.resource('configmaps').apply(object, { fieldValidation: undefined }),
  ],
])('%s refuses an unknown field', async (_verb, write) => {
  await using cluster = await troupe.startCluster({ time: 'virtual', nodes: 0, logger });
  const stored = await cluster.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a' } });
  const misspelt = { ...stored, metadata: { name: 'a' }, immutabel: true };
  await expect(write(cluster, misspelt)).rejects.toThrow('unknown field "immutabel"');
  expect(await cluster.get('configmaps', 'a')).toEqual(stored);
  const [applied] = await cluster.apply(misspelt, { fieldValidation: 'Warn' });
  expect(applied!.warnings).toEqual(['unknown field "immutabel"']);
});

// A bad option is an error. If an earlier release ran with it, it is a warning, and the call continues.
import { assign, createMachine } from 'xstate';
import { DEFINITIONS } from '../../../actors/host.ts';
import { KIND_OPTIONS } from '../../../actors/resources/index.ts';
import * as troupe from '../../../index.ts';
import { defaultScenario } from '../../../lab/index.ts';
import { serve } from '../../../library/actors/index.ts';

const machine = createMachine({ initial: 'off', states: { off: { on: { toggle: 'on' } }, on: {} } });
const Lamp = troupe.defineKind({ kind: 'Lamp', machine });
/** Fails after the check of the options, and before a connection is opened. */
const TARGET = { servers: 'nats://127.0.0.1:1', ca: 'a', caFile: 'b' };
const CONTINUED = 'ca and caFile cannot be used together';

let warnings: string[];
beforeEach(() => {
  warnings = [];
  jest.spyOn(process, 'emitWarning').mockImplementation((text) => void warnings.push(String(text)));
});

test.each<[string, (options: any) => Promise<unknown>]>([
  ['connect: options', troupe.connect],
  ['hostKinds: options', (options) => troupe.hostKinds({ ...options, definitions: [Lamp] })],
  ['startCluster: options.nats', (nats) => troupe.startCluster({ nats })],
])('%s: an unknown name is reported once, without its value', async (path, call) => {
  const options = { ...TARGET, password: 's3cret', connectTimeoutMs: 1, absent: undefined };
  for (const _ of [1, 2]) await expect(call(options)).rejects.toThrow(CONTINUED);
  expect(warnings).toEqual([expect.stringContaining(`${path}.password: unknown option; supported options:`)]);
  expect(warnings[0]).not.toContain('s3cret');
});

test('connect says what to pass in place of nats', async () => {
  await expect(troupe.connect({ ...TARGET, nats: TARGET.servers } as object)).rejects.toThrow(CONTINUED);
  expect(warnings).toEqual([expect.stringMatching(/options.nats: is ignored.*pass servers/)]);
});

test('the building blocks report only the misspelt option, and start', async () => {
  const typo = { typo: 1 } as object;
  const clock = new troupe.ManualClock();
  const ports = { clock, random: troupe.seededRandom(1), trace: troupe.silentTrace };
  const network = troupe.memoryNetwork({ ...ports, ...typo });
  const shared = {
    world: { ...ports, bus: network.bus('a'), store: network.store('a') },
    cluster: 'dev',
    ...typo,
  };
  const host = await clock.until(troupe.startHost({ ...shared, name: 'h1' }));
  const node = { ...shared, node: 'n1', shards: 64 };
  await troupe.startAgent({ ...troupe.simulatedDrivers(node), ...node });
  await troupe.startSimulatedNode({ ...node, node: 'n2' });
  troupe.systemClock(typo);
  defaultScenario(typo);
  host.crash();
  expect(warnings.map((text) => text.split(': options.typo: unknown option')[0])).toEqual([
    'memoryNetwork',
    'startHost',
    'simulatedDrivers',
    'startAgent',
    'startSimulatedNode',
    'systemClock',
    'parseScenario',
  ]);
});

test('new Client reports a misspelt option, but not the fields of a world or of another client', () => {
  const ports = {
    clock: new troupe.ManualClock(),
    random: troupe.seededRandom(1),
    trace: troupe.silentTrace,
  };
  const network = troupe.memoryNetwork(ports);
  const options = { ...ports, bus: network.bus('a'), store: network.store('a'), cluster: 'dev' };
  const { raw } = new troupe.Client(options);
  new troupe.Client({ ...raw.requester, cluster: 'dev', ...{ timeoutMs: 1 } });
  expect(warnings).toEqual([expect.stringContaining('Client: options.timeoutMs: unknown option')]);
});

test('the low-level definitions report bad options, and are still returned', () => {
  const schema = Lamp.kind;
  expect(troupe.defineActor({ ...Lamp, upgrade: [], reply: 1 } as any).kind).toBe(schema);
  expect(troupe.defineKind({ schema, machine, event: 1, upgrades: {} } as any).kind).toBe(schema);
  expect(warnings.map((text) => text.split(';')[0])).toEqual([
    'Lamp: unknown option "upgrade"',
    'Lamp: reply must be a function',
    'Lamp: unknown option "event"',
    'Lamp: upgrades must be an array',
  ]);
  expect(() => troupe.defineActor({ machine } as any)).toThrow('defineActor: kind is required');
});

test('defineActor knows the options of every built-in kind', () => {
  // Their upgrades have further methods, from a helper that is not public.
  for (const definition of DEFINITIONS) troupe.defineActor({ ...definition, upgrades: [] });
  expect(warnings).toEqual([]);
});

test.each<[object, string]>([
  [{ timeout: 1 }, 'unknown option "timeout"'],
  [{ timeoutMs: 0 }, 'timeoutMs must be from 1'],
  [{ id: undefined }, 'id is required'],
])('askActor with %j fails the invocation', async (given, text) => {
  const input = { id: 'a', event: { type: 'toggle' }, ...given };
  const onError = { target: 'failed', actions: assign(({ event }: any) => ({ text: event.error.message })) };
  const states = {
    idle: { on: { go: 'asking' } },
    asking: { invoke: { src: troupe.askActor(Lamp), input, onError } },
    failed: {},
  };
  const Asker = troupe.defineKind({
    kind: 'Asker',
    machine: createMachine({ initial: 'idle', states } as any),
  });
  await using app = await serve({ kinds: [Lamp, Asker], time: 'virtual' });
  const { status }: any = await app.actor(Asker, 'a').ask({ type: 'go' }, { until: 'failed' });
  expect(status.context.text).toContain(`askActor: ${text}`);
});

test('a wait reports an unknown option', async () => {
  await using app = await serve({ kinds: [Lamp], time: 'virtual' });
  await app.actor(Lamp, 'a').untilGone({ uid: 'a', timeout: 1 } as object);
  expect(warnings).toEqual([expect.stringContaining('untilGone: options.timeout: unknown option')]);
});

const same = (record: unknown) => record;
const lampWith = (options: object) => troupe.defineKind({ kind: 'Lamp', machine, ...options });

test.each<[object, string]>([
  [{ owns: 'DeadLetter' }, 'owns must be an array'],
  [{ schema: {} }, 'unknown option "schema"'],
  [{ status: 'phase' }, 'status must be a function'],
  [{ upgrades: { up: same, down: same } }, 'upgrades must be an array'],
  [{ upgrades: [same] }, 'upgrades[0].up must be a function'],
  [{ limits: { mailbox: 0 } }, 'limits.mailbox must be a number of at least 1'],
  [{ watches: [{ selector: same }] }, 'watches[0].kind must be'],
])('defineKind refuses %j', (options, text) => {
  const message = expect.stringContaining(`Lamp: ${text}`);
  expect(() => lampWith(options)).toThrow(expect.objectContaining({ code: 'INVALID', message }));
});

test.each<[object, string[]]>([
  [{ limits: { mailbox: undefined }, owns: null, status: false }, []],
  [{ limits: { mailbox: '9', idle: 1 } }, ['unknown option "limits.idle"', 'limits.mailbox must be']],
  [
    { expireAfter: [], replies: [], concurrency: [] },
    ['expireAfter must', 'replies must', 'concurrency must'],
  ],
  [{ upgrades: [{ up: same }] }, ['upgrades[0].down must be a function']],
  [{ columns: [{ name: 'A', path: '.spec.a', type: 'date' }] }, ['columns[0]: unknown option "type"']],
])('a kind with %j runs, and warns of %j', async (options, texts) => {
  const kind = lampWith(options);
  expect(warnings).toEqual(texts.map((text) => expect.stringContaining(`Lamp: ${text}`)));
  await using app = await serve({ kinds: [kind], time: 'virtual' });
  expect((await app.actor(kind, 'a').ask({ type: 'toggle' })).status.phase).toBe('on');
});

test('[long] any value of any option is refused as INVALID, or the kind handles an event', async () => {
  const faults: string[] = [];
  for (const name of Object.keys(KIND_OPTIONS.fields)) {
    for (const value of [null, true, -1, 'x', [null], ['x'], [{}], { x: null }]) {
      let kind: typeof Lamp | undefined;
      try {
        kind = lampWith({ [name]: value });
        await using app = await serve({ kinds: [kind], time: 'virtual' });
        await app.actor(kind, 'a').ask({ type: 'toggle' });
      } catch (error: any) {
        if (kind || error.code !== 'INVALID') faults.push(`${name} ${JSON.stringify(value)}: ${error}`);
      }
    }
  }
  expect(faults).toEqual([]);
});

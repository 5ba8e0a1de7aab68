// Options that an earlier release accepted in silence cause a warning, and the call continues.
import { createMachine } from 'xstate';
import { remoteActor } from '../../../browser/index.ts';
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

test('a wait reports an unknown option', async () => {
  await using app = await serve({ kinds: [Lamp], time: 'virtual' });
  await app.actor(Lamp, 'a').untilGone({ uid: 'a', timeout: 1 } as object);
  expect(warnings).toEqual([expect.stringContaining('untilGone: options.timeout: unknown option')]);
});

test('remoteActor warns on the console', () => {
  const warn = jest.spyOn(console, 'warn').mockImplementation(() => {});
  remoteActor('/actors/lamps/a', { headers: {} } as object);
  expect(warn.mock.calls).toEqual([['remoteActor: unknown option headers; supported options: fetch']]);
});

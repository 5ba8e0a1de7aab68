// The options of definitions, and the objects that programs spread into options.
import { assign, createMachine } from 'xstate';
import { DEFINITIONS } from '../../../actors/host.ts';
import { KIND_OPTIONS } from '../../../actors/resources/index.ts';
import * as troupe from '../../../index.ts';
import { serve } from '../../../library/actors/index.ts';

const machine = createMachine({ initial: 'off', states: { off: { on: { toggle: 'on' } }, on: {} } });
const Lamp = troupe.defineKind({ kind: 'Lamp', machine });

test('new Client takes the fields of a world or of another client', () => {
  const ports = {
    clock: new troupe.ManualClock(),
    random: troupe.seededRandom(1),
    trace: troupe.silentTrace,
  };
  const network = troupe.memoryNetwork(ports);
  const options = { ...ports, bus: network.bus('a'), store: network.store('a'), cluster: 'dev' };
  const { raw } = new troupe.Client(options);
  expect(new troupe.Client({ ...raw.requester, cluster: 'other' }).cluster).toBe('other');
});

test('defineActor knows the options of every built-in kind', () => {
  for (const one of DEFINITIONS) expect(troupe.defineActor({ ...one }).kind).toBe(one.kind);
});

test.each([
  {},
  { admission: {} },
  { admission: { validate() {} }, subresources: { resize: { update() {} } } },
])("defineActor takes the hooks of a user's kind (%#)", (options) => {
  const kind = troupe.defineKind({ kind: 'Lamp', machine, ...options } as any);
  expect(troupe.defineActor({ ...kind }).kind).toBe(kind.kind);
});

test.each<[object, string]>([
  [{ admission: { admit: async () => ({}), fields: [] } }, 'unknown option "admission.admit"'],
  [{ admission: [{ validate() {} }, { check() {} }] }, 'admission[1]: unknown option "check"'],
  [{ subresources: new Map([['resize', { update() {} }]]) }, 'subresources must be'],
  [{ subresources: { resize() {} } }, 'subresources.resize must be'],
  [{ subresources: { resize: { update() {}, checkUpdate() {} } } }, '"subresources.resize.checkUpdate"'],
])('a low-level definition refuses hooks that would never run (%#)', (options, text) => {
  const [one] = DEFINITIONS;
  expect(() => troupe.defineActor({ ...one!, ...options })).toThrow(text);
  expect(() => troupe.defineKind({ schema: one!.kind, machine: one!.machine, ...options })).toThrow(text);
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

const same = (record: unknown) => record;
const lampWith = (options: object) => troupe.defineKind({ kind: 'Lamp', machine, ...options });

test.each<[object, string]>([
  [{ owns: 'DeadLetter' }, 'owns must be an array'],
  [{ schema: {} }, 'unknown option "schema"'],
  [{ status: 'phase' }, 'status must be a function'],
  [{ upgrades: { up: same, down: same } }, 'upgrades must be an array'],
  [{ upgrades: [same] }, 'upgrades[0] must be an object with the fields name, up, down'],
  [{ limits: { mailbox: 0 } }, 'limits.mailbox must be a number of at least 1'],
  [{ watches: [{ selector: same }] }, 'watches[0].kind must be'],
  [{ limits: { idle: 1 } }, 'unknown option "limits.idle"'],
  [{ expireAfter: [] }, 'expireAfter must'],
  [{ upgrades: [{ name: 'same', up: same }] }, 'upgrades[0].down must be a function'],
  [{ columns: [{ name: 'A', path: '.spec.a', type: 'date' }] }, 'columns[0]: unknown option "type"'],
])('defineKind refuses %j', (options, text) => {
  const message = expect.stringContaining(`Lamp: ${text}`);
  expect(() => lampWith(options)).toThrow(expect.objectContaining({ code: 'INVALID', message }));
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

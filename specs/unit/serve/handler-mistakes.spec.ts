// The errors and warnings for common mistakes with `defineHandlers`.
import { defineHandlers, serve } from 'troupe/actors';

let script: (scope: any) => unknown;
const define = (options: object = {}) =>
  defineHandlers({
    kind: 'Tab',
    state: { n: 0 },
    mutations: { mutate: (scope) => void script(scope) },
    handlers: { handle: (scope) => void script(scope) },
    ...options,
  });
const Tab = define();
const logger = { debug() {}, info() {}, warn() {}, error() {} };
const start = () => serve({ kinds: [Tab], time: 'virtual', logger });

const { emitWarning } = process;
let warnings: unknown[];
beforeEach(() => {
  warnings = [];
  process.emitWarning = (text: unknown) => void warnings.push(text);
});
afterEach(() => {
  process.emitWarning = emitWarning;
});

test.each(['n', 'state.n', 'status.n', 'status.context.n'])('the path %s is corrected', (path) => {
  expect(() => define({ selectableFields: [path] })).toThrow('write "status.state.n"');
  for (const one of [path, `.${path}`])
    expect(() => define({ columns: [{ name: 'N', path: one }] })).toThrow('write ".status.state.n"');
  for (const one of ['status.state.n', 'metadata.uid']) define({ columns: [{ name: 'N', path: `.${one}` }] });
});

test('an error says what to write', async () => {
  await using app = await start();
  const tab = Tab.of(app, 'a');
  const cases: [typeof script, string][] = [
    [({ timers }) => timers.set('t', '3d'), 'write "72h"'],
    [({ send }) => send(Tab, 'b', { delay: '1w' }), 'write "168h"'],
    [({ call }) => call(Tab, 'b'), 'a mutation cannot call; use send'],
    [({ progress }) => progress('text'), 'a mutation has no progress'],
  ];
  for (const [mistake, message] of cases) {
    script = mistake;
    await expect(tab.mutate()).rejects.toThrow(message);
  }
  expect(() => define({ expireAfter: { idle: '1d30m' } })).toThrow('write "24h30m"');
  await expect(app.advance('2 days')).rejects.toThrow('write "48h"');
  const [actor, typo] = [app.actor(Tab, 'a'), { requestID: 'x' } as never];
  await expect(tab.mutate(undefined, typo)).rejects.toThrow('requestId, caller, withinMs, signal');
  await expect(actor.send({ type: 'mutate' }, typo)).rejects.toThrow('requestId, caller');
  await expect(actor.ask({ type: 'typo' } as never)).rejects.toThrow(
    /does not handle "typo" in state "idle": the name is wrong, or a deploy has removed the method$/,
  );
});

test.each([
  ['mutate', 'send'],
  ['handle', 'call'],
] as const)('in %s, a %s without a method warns once', async (name, verb) => {
  await using app = await start();
  script = (scope) => scope.id === 'a' && scope[verb](Tab, 'b').mutate();
  await Tab.of(app, 'a')[name]();
  await app.advance('1s');
  expect(warnings).toEqual([]);
  script = (scope) => scope[verb](Tab, 'b');
  for (const id of ['a', 'c']) await Tab.of(app, id)[name]();
  expect(warnings).toEqual([expect.stringContaining(`Tab.${name}: send or call without a method`)]);
});

test('presence takes only the names of mutations', () => {
  const presence = { joined: 'c', left: 'b' } as const;
  // @ts-expect-error: there is no mutation `c`.
  const room = () => defineHandlers({ kind: 'Room', state: {}, mutations: { a() {}, b() {} }, presence });
  expect(room).toThrow('"c" is not a mutation');
});

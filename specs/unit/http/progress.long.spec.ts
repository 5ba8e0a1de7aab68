// The progress of invocations and handlers, as pages and other followers get it.
import {
  type App,
  defineHandlers,
  defineKind,
  type Handler,
  type Progress,
  progressOf,
  serve,
  withRetry,
} from 'troupe/actors';
import { remoteActor } from 'troupe/browser';
import { assign, createActor, fromPromise, setup, toPromise } from 'xstate';
import { systemClock } from '../../../messaging/system/index.ts';
import { unchecked } from '../../support/unchecked-inputs.ts';
import { answer, call } from './cart.ts';
import { eventually, follow, SILENT, siteOf, unfollowAll } from './site.ts';

const runs: { text: Progress; finish(): void; fail(error: Error): void }[] = [];
const run = (text: Progress) =>
  new Promise<string>((done, fail) => runs.push({ text, finish: () => done(text.text), fail }));
const write = fromPromise<string>(({ self }) => run(progressOf(self, 'answer')));
const machine = setup({ actors: { write: withRetry(write, { backOffMs: 0 }) } }).createMachine({
  context: { text: '' },
  initial: 'idle',
  states: {
    idle: { on: { start: 'writing' } },
    writing: {
      invoke: {
        src: 'write',
        onDone: { target: 'idle', actions: assign({ text: ({ event }) => event.output }) },
      },
      on: { stop: 'idle' },
    },
  },
});
const Writer = defineKind({
  kind: 'Writer',
  machine,
  publicProgress: true,
  publicContext: ({ context }) => context,
});
const Diarist = defineKind({ kind: 'Diarist', machine });
const Clerk = defineHandlers({
  kind: 'Clerk',
  state: {},
  publicProgress: true,
  inputs: unchecked('start'),
  handlers: { start: ({ progress }) => run(progress('answer')) },
});

let app: App;
let handler: Handler;
const warn = jest.fn();
beforeAll(async () => {
  app = await serve({ kinds: [Writer, Diarist, Clerk], logger: { ...SILENT, warn } });
  handler = app.handler({ authorize: () => true });
});
afterEach(unfollowAll);
afterAll(() => app.close());

async function nextRun(path?: string) {
  if (path) await call(handler, `${path}/send`, { type: 'start' });
  await eventually(() => expect(runs).toHaveLength(1));
  return runs.pop()!;
}

/** Each page has a handler of its own, as on another replica. */
function pageOf(path: string) {
  const site = siteOf(app.handler({ authorize: () => true }));
  const seen = follow(remoteActor<typeof Writer>(`${site.url}/${path}`, { fetch: site.fetch }));
  const shows = (answer: string | undefined) =>
    eventually(() => expect(seen.at(-1)!.progress).toEqual({ answer }));
  return { site, seen, shows };
}

test.each(['writers/a', 'clerks/a'])(
  '%s: early and late followers get the text without a commit',
  async (path) => {
    const early = pageOf(path);
    const { text, finish } = await nextRun(path);
    const [, before] = await answer(handler, path);
    for (const piece of ['x'.repeat(20_000), '\n\ndata: \u2028', '\ud83d', '\ude00']) {
      text.append(piece);
      await early.shows(text.text);
    }
    await pageOf(path).shows(text.text);
    text.set('again');
    await early.shows('again');
    expect(early.site.bytes).toBeLessThan(22_000);
    expect(await answer(handler, path)).toEqual([200, before]);
    finish();
    await early.shows(undefined);
  },
);

test('the text stays through a reconnect, and ends in the snapshot that has the result', async () => {
  const { text, finish } = await nextRun('writers/b');
  const { site, seen, shows } = pageOf('writers/b');
  text.append('one');
  await shows('one');
  const from = seen.length;
  site.cut();
  text.append(' two');
  await shows('one two');
  finish();
  await shows(undefined);
  const shown = seen.slice(from).map(({ progress, context }) => `${progress.answer}|${context.text}`);
  expect([...new Set(shown)]).toEqual(['one|', 'one two|', 'undefined|one two']);
});

test('another attempt replaces the text, and a stopped invocation shows none', async () => {
  const { shows, seen } = pageOf('writers/c');
  const first = await nextRun('writers/c');
  first.text.append('first');
  await shows('first');
  first.fail(new Error('overloaded'));
  const second = await nextRun();
  first.text.append(' late');
  second.text.append('second');
  await shows('second');
  await app.actor(Writer, 'c').send({ type: 'stop' });
  await shows(undefined);
  expect(JSON.stringify(seen)).not.toContain('late');
});

test('a kind without publicProgress shows none', async () => {
  const [hidden, shown] = [pageOf('diarists/d'), pageOf('writers/d')];
  const both = [await nextRun('diarists/d'), await nextRun('writers/d')];
  for (const { text } of both) text.append('dear diary');
  await shown.shows('dear diary');
  for (const { finish } of both) finish();
  await eventually(() => expect(hidden.seen.at(-1)).toMatchObject({ exists: true, value: 'idle' }));
  expect(JSON.stringify(hidden.seen)).not.toContain('answer');
});

test('nothing is queued for a slow follower, and a text is limited', async () => {
  const slow = (await call(handler, 'writers/e/watch'))
    .body!.pipeThrough(new TextDecoderStream())
    .getReader();
  const { shows } = pageOf('writers/e');
  const { text, fail } = await nextRun('writers/e');
  for (const letter of 'abcdefghij') {
    text.set(letter.repeat(300_000));
    await shows(letter.repeat(262_144));
  }
  let received = '';
  while (!received.includes('jjj')) received += (await slow.read()).value;
  expect(received.length).toBeLessThan(600_000);
  expect(text.text).toHaveLength(300_000);
  expect(warn.mock.calls.filter((args) => `${args}`.includes('first 262144'))).toHaveLength(1);
  await slow.cancel();
  await app.actor(Writer, 'e').send({ type: 'stop' });
  fail(new Error('stopped'));
});

test('a slow follower gets no text that is written after its streamMs', async () => {
  const brief = app.handler({ authorize: () => true, limits: { streamMs: 1_000 } });
  const { text, finish } = await nextRun('writers/f');
  const slow = await call(brief, 'writers/f/watch');
  const expired = (await call(brief, 'writers/other/watch')).text();
  // A later follower keeps the handler's subscription open.
  await systemClock().sleep(700);
  const site = siteOf(brief);
  const seen = follow(remoteActor(`${site.url}/writers/f`, { fetch: site.fetch }));
  await expired;
  text.append('secret');
  await eventually(() => expect(seen.at(-1)!.progress).toEqual({ answer: 'secret' }));
  finish();
  expect(await slow.text()).not.toContain('secret');
});

test('it works under createActor, and takes only text', async () => {
  const actor = createActor(write).start();
  const { text, finish } = await nextRun();
  expect(() => text.append(undefined as never)).toThrow('the text must be a string');
  expect(() => progressOf(actor, '')).toThrow('the name must be');
  text.append('plain');
  finish();
  expect(await toPromise(actor)).toBe('plain');
});

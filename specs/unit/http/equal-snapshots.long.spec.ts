// A page gets no snapshot that equals the last one.
import { defineHandlers, defineKind, defineLog, serve } from 'troupe/actors';
import { remoteActor, remoteLog } from 'troupe/browser';
import { assign, setup } from 'xstate';
import { unchecked } from '../../support/unchecked-inputs.ts';
import { eventually, follow, siteOf, unfollowAll } from './site.ts';

const Beats = defineLog<string>();
const Pulse = defineKind({
  kind: 'Pulse',
  log: Beats,
  publicLog: (entry) => (entry === 'beat' ? undefined : entry),
  publicProgress: true,
  publicContext: ({ context }) => ({ posts: context.posts }),
  machine: setup({ types: { context: {} as { posts: number } } }).createMachine({
    context: { posts: 0 },
    on: {
      beat: { actions: Beats.append('beat') },
      post: { actions: [Beats.append('post'), assign({ posts: ({ context }) => context.posts + 1 })] },
    },
  }),
});

afterEach(unfollowAll);

test('private commits, hidden entries and a stream that resumes beyond the history publish nothing', async () => {
  await using app = await serve({ kinds: [Pulse] });
  const { url, fetch } = siteOf(app.handler({ authorize: () => true, limits: { streamMs: 200 } }));
  let requests = 0;
  const options = {
    fetch(...request: Parameters<typeof fetch>) {
      requests += 1;
      return fetch(...request);
    },
  };
  const pulse = app.actor(Pulse, 'a');
  await pulse.send({ type: 'post' });
  const snapshots = follow(remoteActor<typeof Pulse>(`${url}/pulses/a`, options));
  const logs = follow(remoteLog<typeof Pulse>(`${url}/pulses/a`, options));
  await eventually(() => expect(snapshots.length * logs.length).toBeGreaterThan(0));
  for (let beats = 0; beats < 70; beats++) await pulse.send({ type: 'beat' });
  requests = 0;
  await eventually(() => expect(requests).toBeGreaterThan(5));
  await pulse.send({ type: 'post' });
  await eventually(() =>
    expect([snapshots.at(-1)!.context.posts, logs.at(-1)!.entries.length]).toEqual([2, 2]),
  );
  for (const seen of [snapshots, logs]) {
    const texts = seen.map((snapshot) => JSON.stringify({ ...snapshot, revision: 0 }));
    expect(texts.filter((text, at) => text === texts[at - 1])).toEqual([]);
  }
});

test('a page sees a handler run, and keeps the object of an unchanged context', async () => {
  const Desk = defineHandlers({
    kind: 'Desk',
    state: { users: ['ada'], beats: 0 },
    publicState: ({ users }) => ({ users }),
    inputs: unchecked('beat'),
    handlers: { beat: async ({ state }) => ++state.beats },
  });
  await using app = await serve({ kinds: [Desk] });
  const { url, fetch } = siteOf(app.handler({ authorize: () => true }));
  await Desk.of(app, 'a').beat();
  const seen = follow(remoteActor<typeof Desk>(`${url}/desks/a`, { fetch }));
  await eventually(() => expect(seen).toHaveLength(1));
  await Desk.of(app, 'a').beat();
  await eventually(() => expect(seen.map(({ value }) => value)).toEqual(['idle', 'running', 'idle']));
  expect(new Set(seen.map(({ context }) => context)).size).toBe(1);
});

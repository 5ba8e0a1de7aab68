import { actorOf, defineKind, invocationOf } from 'troupe/actors';
import type { ExploredApp } from 'troupe/lab';
import { assign, enqueueActions, fromPromise, setup } from 'xstate';

export const BUILD_BUGS = [
  'timeout-keeps-runner',
  'no-on-error',
  'cancel-races-grant',
  'frees-other-build',
] as const;
type Bug = (typeof BUILD_BUGS)[number];
type Queue = { holder: string | null; waiting: string[] };
type RunnerEvent = { type: 'acquire' | 'release' | 'withdraw'; build: string };
type BuildEvent = { type: 'push' } | { type: 'cancel' } | { type: 'granted' };

function runnerKind(bug: Bug | undefined) {
  const update = ({ holder, waiting }: Queue, { type, build }: RunnerEvent): Queue => {
    if (type === 'acquire') return { holder, waiting: [...waiting, build] };
    const frees = type === 'release' && (holder === build || bug === 'frees-other-build');
    return { holder: frees ? null : holder, waiting: waiting.filter((other) => other !== build) };
  };
  const machine = setup({
    types: {} as { context: Queue; events: RunnerEvent },
    actions: {
      schedule: enqueueActions(({ context, event, enqueue }) => {
        const queue = update(context, event);
        const [next, ...waiting] = queue.waiting;
        if (queue.holder !== null || next === undefined) return enqueue.assign(queue);
        enqueue.assign({ holder: next, waiting });
        enqueue.sendTo(actorOf<BuildEvent>('builds.actors.troupe.dev', next), { type: 'granted' });
      }),
    },
  }).createMachine({
    context: { holder: null, waiting: [] },
    on: {
      acquire: { actions: 'schedule' },
      release: { actions: 'schedule' },
      withdraw: { actions: 'schedule' },
    },
  });
  return defineKind({ kind: 'Runner', machine });
}

function buildKind(bug: Bug | undefined, post: (key: string) => Promise<void>) {
  const tell = (type: RunnerEvent['type']) => ({ type: 'tell' as const, params: type });
  const machine = setup({
    types: {} as { context: { id: string; error?: string }; events: BuildEvent },
    actors: {
      compile: fromPromise(({ self }) => post(invocationOf(self).key)),
      upload: fromPromise(({ self }) => post(invocationOf(self).key)),
    },
    actions: {
      tell: enqueueActions(({ context, enqueue }, type: RunnerEvent['type']) =>
        enqueue.sendTo(actorOf<RunnerEvent>('runners.actors.troupe.dev', 'linux'), {
          type,
          build: context.id,
        }),
      ),
      timedOut: assign({ error: 'timed out' }),
    },
  }).createMachine({
    context: ({ self }) => ({ id: self.id }),
    initial: 'new',
    on: { granted: {} },
    states: {
      new: { on: { push: { target: 'queued', actions: tell('acquire') } } },
      queued: {
        on: {
          granted: 'compiling',
          cancel: {
            target: 'cancelled',
            actions: tell(bug === 'cancel-races-grant' ? 'withdraw' : 'release'),
          },
        },
      },
      compiling: {
        invoke: {
          src: 'compile',
          onDone: { target: 'uploading', actions: tell('release') },
          onError: { target: 'failed', actions: tell('release') },
        },
        after: {
          600000: {
            target: 'failed',
            actions: bug === 'timeout-keeps-runner' ? 'timedOut' : ['timedOut', tell('release')],
          },
        },
        on: { cancel: { target: 'cancelled', actions: tell('release') } },
      },
      uploading: {
        invoke: { src: 'upload', onDone: 'passed', ...(bug !== 'no-on-error' && { onError: 'failed' }) },
      },
      passed: {},
      failed: {},
      cancelled: {},
    },
  });
  return defineKind({ kind: 'Build', machine });
}

/** Builds queue for one runner. */
export function builds(bug?: Bug): ExploredApp {
  const jobs = new Set<string>();
  return {
    kinds: [buildKind(bug, async (key) => void jobs.add(key)), runnerKind(bug)],
    events: { Build: [{ type: 'push' }, { type: 'cancel' }], Runner: [] },
    whenIdle({ actors }) {
      const holder = actors<Queue>('Runner')[0]?.context.holder;
      return actors('Build').every(({ id, value }) => (value === 'compiling') === (id === holder));
    },
  };
}

// The kinds of the recovery spec. Each operation ends at a Room, which has handlers, or at a Job, which is a machine.
import { assign, createMachine, enqueueActions, fromPromise, setup } from 'xstate';
import {
  type ActorDefinition,
  actorOf,
  askActor,
  defer,
  defineHandlers,
  defineKind,
} from '../../../library/actors/index.ts';
import { shardOf } from '../../../messaging/identity.ts';
import { unchecked } from '../unchecked-inputs.ts';

export const SHARDS = 2;
export const STREAM = { name: 'INPUTS', subjects: ['inputs.>'] };
export const TIMER_MS = 1_000;
/** A kill after a commit loses its actions, so a Job reports each operation with this many commits. */
const REPORTS = 8;

/** What the application does to press on a limit. */
export interface Design {
  readonly concurrency?: number;
  /** Each handler of a Room calls its peer, which is idle. */
  readonly callsPeer?: boolean;
  /** Each handler of a Relay also makes this many calls at once. */
  readonly fanOut?: number;
  /** Each operation sends a message of this size to its archive. */
  readonly archivedBytes?: number;
}

export interface Input {
  readonly operation: string;
  /** A Room on the same replica as the operation's actor. */
  readonly peer: string;
  /** A Job on another replica. */
  readonly archive: string;
}

/** The process that runs the kinds. */
export interface Runner {
  readonly name: string;
  /** The work of one handler or invocation. */
  work(kind: 'Room' | 'Job'): Promise<void>;
  applied(operation: string): void;
}

export type Kinds = Record<'Room' | 'Job' | 'Relay' | 'Errand' | 'Reminder', any>;

/** An ID that starts with `prefix`, of an actor in this shard. */
export function idInShard({ kind: { plural } }: ActorDefinition, prefix: string, shard: number): string {
  for (let suffix = 0; ; suffix += 1) {
    const name = `${prefix}-${suffix}`;
    if (shardOf({ plural, namespace: 'default', name }, SHARDS) === shard % SHARDS) return name;
  }
}

const subscribes = (plural: string) => [
  { stream: STREAM.name, subject: `inputs.${plural}.*`, actor: ({ tokens }: any) => tokens[2] },
];

export function kindsOf({ concurrency, callsPeer, fanOut, archivedBytes }: Design, runner: Runner): Kinds {
  const archived = ({ operation }: Input) => ({ type: 'archive', text: operation.padEnd(archivedBytes!) });

  const Room: any = defineHandlers({
    kind: 'Room',
    state: { count: 0, last: '', seen: [] as string[] },
    publicState: ({ last }) => ({ last }),
    concurrency,
    subscribes: subscribes('rooms'),
    inputs: unchecked('post'),
    presence: { joined: 'joined', left: 'left' },
    mutations: {
      // The caller is the name of an operation. After a fault it can join again.
      joined({ state, caller }) {
        if (!state.seen.includes(caller)) state.count = state.seen.push(caller);
        runner.applied(caller);
      },
      left() {},
    },
    handlers: {
      where: async () => runner.name,
      async post({ state, call, send }: any, input: Input) {
        await runner.work('Room');
        if (callsPeer) await call(Room, input.peer).where();
        if (archivedBytes) send(Job, input.archive).archive(archived(input));
        state.count += 1;
        state.last = input.operation;
        runner.applied(input.operation);
      },
    },
  });

  const count = (inputOf: (event: any) => any) =>
    enqueueActions(({ enqueue, context, event }: any) => {
      const input = inputOf(event);
      const recent = [...context.recent, input.operation].slice(-REPORTS);
      enqueue.assign({ count: context.count + 1, recent });
      if (archivedBytes) enqueue.sendTo(actorOf(Job, input.archive), archived(input));
      enqueue(() => {
        for (const operation of recent) runner.applied(operation);
      });
    });
  const work = fromPromise(({ input }) => runner.work('Job').then(() => input));
  const Job: any = defineKind({
    kind: 'Job',
    concurrency,
    subscribes: subscribes('jobs'),
    status: ({ value, context }: any) => ({ phase: value, state: context }),
    replies: { add: () => 'added', run: () => 'done', where: () => runner.name },
    machine: setup({ actors: { work } }).createMachine({
      context: { count: 0, archived: 0, recent: [] },
      initial: 'idle',
      on: {
        add: { actions: count(({ input }) => input) },
        archive: { actions: assign({ archived: ({ context }: any) => context.archived + 1 }) },
      },
      states: {
        idle: { on: { run: 'running' } },
        running: {
          on: { run: { actions: defer() } },
          invoke: {
            src: 'work',
            input: ({ event }: any) => event.input,
            onDone: { target: 'done', actions: count(({ output }) => output) },
          },
        },
        done: { always: 'idle' },
      },
    } as any),
  } as any);

  const Relay = defineHandlers({
    kind: 'Relay',
    state: {},
    concurrency,
    handlers: {
      call({ call }: any, { to, input }: any) {
        if (!fanOut) return call(Room, to).post(input);
        const others = Array.from({ length: fanOut }, () => call(Job, input.archive).where());
        return Promise.all([...others, call(Room, to).post(input)]).then((all) => all.at(-1));
      },
      send: async ({ send }: any, { to, input }: any) => void send(Room, to).post(input),
    },
  });

  const tell = (orderOf: (args: any) => any) =>
    enqueueActions((args: any) => {
      const { to, input } = orderOf(args);
      args.enqueue.sendTo(actorOf(Job, to), { type: 'add', input });
    });
  const Errand = defineKind({
    kind: 'Errand',
    replies: { ask: ({ context }: any) => context },
    machine: setup({ actors: { ask: askActor(Job) } }).createMachine({
      context: {},
      initial: 'idle',
      states: {
        idle: {
          on: {
            tell: { actions: tell(({ event }) => event) },
            ask: 'asking',
            wait: { target: 'waiting', actions: assign(({ event: { to, input } }: any) => ({ to, input })) },
          },
        },
        asking: {
          invoke: {
            src: 'ask',
            input: ({ event: { to, input } }: any) => ({ id: to, event: { type: 'add', input } }),
            onDone: 'done',
            onError: { target: 'done', actions: assign(({ event }: any) => ({ error: event.error.code })) },
          },
        },
        waiting: { after: { [TIMER_MS]: { target: 'done', actions: tell(({ context }) => context) } } },
        done: {},
      },
    } as any),
  } as any);

  // A kind of its own, because each timer of a kind that fires also sets the alarm for the others.
  const Reminder = defineKind({
    kind: 'Reminder',
    machine: createMachine(
      {
        context: {},
        initial: 'idle',
        states: {
          idle: { on: { arm: { target: 'armed', actions: assign(({ event }: any) => event.input) } } },
          armed: { after: { delay: 'rung' } },
          rung: { invoke: { src: 'report', input: ({ context }: any) => context.operation } },
        },
      } as any,
      {
        delays: { delay: ({ context }: any) => context.delayMs },
        actors: { report: fromPromise(async ({ input }: any) => runner.applied(input)) },
      },
    ),
  });
  return { Room, Job, Relay, Errand, Reminder };
}

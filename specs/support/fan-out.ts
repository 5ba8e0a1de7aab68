// Kinds that make many calls from one handler or effect, on replicas that count their traffic.
import { assign, createMachine, setup } from 'xstate';
import { effect } from '../../index.ts';
import { defineHandlers, defineKind, refuse } from '../../library/actors/index.ts';
import { meteredService } from './growth/service.ts';

export const range = (length: number) => Array.from({ length }, (_, at) => at);

/** Its reply shows how many events it has applied, and so any repetition. */
export const Part: any = defineKind({
  kind: 'Part',
  machine: createMachine({
    context: { count: 0, inOrder: 0 },
    on: {
      add: {
        actions: assign(({ context: { count, inOrder }, event }: any) => ({
          count: count + 1,
          inOrder: inOrder + Number(event.at === inOrder),
        })),
      },
      veto: { actions: refuse('no') },
    },
  } as any),
  replies: { add: ({ context }: any) => context.count, read: ({ context }: any) => context },
} as any);

export type Shape = readonly [
  caller: 'a handler' | 'an effect',
  pace: 'at once' | 'in a loop',
  to: 'many actors' | 'one actor',
];

export const SHAPES = (['a handler', 'an effect'] as const).flatMap((caller) =>
  (['at once', 'in a loop'] as const).flatMap((pace) =>
    (['many actors', 'one actor'] as const).map((to): Shape => [caller, pace, to]),
  ),
);

export async function startFanOut() {
  const service = meteredService();
  /** By the ID of the actor that runs it. */
  const scripts = new Map<string, (scope: any) => unknown>();
  const Hub: any = defineHandlers({
    kind: 'Hub',
    state: {},
    handlers: { run: (scope, name: string) => scripts.get(name)!(scope) },
  });
  let running = '';
  const Worker: any = defineKind({
    kind: 'Worker',
    machine: setup({ actions: { work: effect() } }).createMachine({
      initial: 'idle',
      states: { idle: { on: { run: 'working' } }, working: { entry: 'work', on: { done: 'idle' } } },
    }),
    effects: {
      async work(_, scope) {
        await scripts.get(running)!(scope);
        return { type: 'done' };
      },
    },
  });
  const start = () => service.start([Part, Hub, Worker]);
  await service.run(start());

  /** Resolves to the result of the first run of the script that returns. */
  function perform<T>(id: string, script: (scope: any) => Promise<T> | T, kind = Hub): Promise<T> {
    running = id;
    return new Promise((resolve, reject) => {
      scripts.set(id, async (scope) => resolve(await script(scope)));
      service.client.actor(kind, id).send({ type: 'run', input: id }).catch(reject);
    });
  }

  /** Resolves to the positions of the calls whose reply is wrong. `onReply` gets the position of each call. */
  function fanOut(id: string, [caller, pace, to]: Shape, count: number, onReply?: (at: number) => void) {
    const script = async ({ call, ask }: any) => {
      const wrong: number[] = [];
      const add = async (at: number) => {
        const part = to === 'one actor' ? id : `${id}-${at}`;
        const reply = await (call ? call(Part, part).add({ at }) : ask(Part, part, { type: 'add', at }));
        if (reply !== (to === 'one actor' ? at + 1 : 1)) wrong.push(at);
        onReply?.(at);
      };
      if (pace === 'at once') await Promise.all(range(count).map(add));
      else for (const at of range(count)) await add(at);
      return wrong;
    };
    return perform(id, script, caller === 'a handler' ? Hub : Worker);
  }

  function crash(): void {
    service.kill();
    void start();
  }
  const read = (id: string) => service.run<any>(service.client.actor(Part, id).ask({ type: 'read' }));
  return { ...service, Hub, Worker, scripts, startReplica: start, perform, fanOut, crash, read };
}

// Kinds with and without `concurrency`, whose handlers run the scripts of a spec.
import { defineHandlers, type HandlerScope } from 'troupe/actors';
import { startKinds } from './user-kinds.ts';

type Script = (scope: HandlerScope<object>, input: any) => unknown;

/** Two kinds with one permit each. `outside` stands for the system that the limit of `Left` protects. */
export async function started(options: object = {}, ...more: any[]) {
  const scripts: Record<string, Script> = {
    credit: () => outside(10).then(() => 'ok'),
    echo: () => 'ok',
    sleep: (_, ms) => it.world.clock.sleep(ms),
  };
  const handler = (scope: HandlerScope<object>, [script, input]: [string, unknown?]) =>
    scripts[script]!(scope, input);
  const kind = (name: string, given: object) =>
    defineHandlers({
      kind: name,
      concurrency: 1,
      state: {},
      handlers: { run: handler, other: handler },
      ...given,
    });
  const Left = kind('Left', options);
  const Right = kind('Right', {});
  const Free = kind('Free', { concurrency: undefined });
  const it = await startKinds(Left, Right, Free, ...more);
  const use = { now: 0, peak: 0 };
  const outside = async (ms: number) => {
    use.now += 1;
    use.peak = Math.max(use.peak, use.now);
    await it.world.clock.sleep(ms);
    use.now -= 1;
  };
  const start = (id: string, script: string, ...input: [unknown?]) =>
    Left.of(it.api, id)
      .run([script, ...input], { withinMs: 20_000 })
      .catch((error) => error.code);
  const each = (count: number, script: string) =>
    it.run(Promise.all(Array.from({ length: count }, (_, at) => start(`a${at}`, script))));
  /** The virtual time until the work ends. */
  const timeOf = async (work: Promise<unknown>) => {
    const startedAt = it.world.clock.now();
    return (await it.run(work.then(() => it.world.clock.now()))) - startedAt;
  };
  return { ...it, Left, Right, Free, scripts, use, outside, start, each, timeOf };
}

export type Started = Awaited<ReturnType<typeof started>>;

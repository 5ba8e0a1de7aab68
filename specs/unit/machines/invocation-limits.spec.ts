// An invocation that kills its process fails, and the number of invocations that run at once can be limited.
import { assign, createMachine, fromCallback, fromPromise, sendTo } from 'xstate';
import { askActor, defineKind, withRetry } from '../../../index.ts';
import { startKinds } from '../../support/user-kinds.ts';

function jobKind(actors: object, options: object = {}) {
  const invoke = (src: string) => ({
    invoke: {
      id: src,
      src,
      input: ({ self }: any) => self.id,
      onDone: 'done',
      onError: { target: 'failed', actions: assign({ error: ({ event }: any) => event.error.message }) },
    },
    on: { tell: { actions: sendTo(src, ({ event }: any) => event) } },
  });
  const names = Object.keys(actors);
  const on = Object.fromEntries(names.map((name) => [name, name]));
  const states = {
    idle: { on },
    ...Object.fromEntries(names.map((name) => [name, invoke(name)])),
    done: {},
    failed: {},
  };
  const machine = createMachine({ context: {}, initial: 'idle', states } as any, { actors: actors as any });
  return defineKind({ kind: 'Job', machine, ...options });
}

describe('an invocation that kills its process', () => {
  /** The job `bad` kills its replica `afterMs` after each start. The others never end. */
  async function crashLoop(afterMs: number, others: number, wrap = (logic: any) => logic, restartMs = 0) {
    const work = fromPromise(({ input, signal }) => {
      const kill = () => {
        isDead ||= !signal.aborted;
      };
      if (input === 'bad') world.clock.after(afterMs, kill);
      running.add(input);
      signal.addEventListener('abort', () => running.delete(input));
      return new Promise(() => {});
    });
    const Job = jobKind({ work: wrap(work) });
    const running = new Set<unknown>();
    let [isDead, hasFailed, crashes] = [false, false, 0];
    const { world, run, api, serve, service } = await startKinds(Job);
    const ids = [...Array.from({ length: others }, (_, at) => `good${at}`), 'bad'];
    await run(Promise.all(ids.map((id) => api.actor(Job, id).send({ type: 'work' }))));
    const failed = async () => (await run(api.resource(Job).list({ fieldSelector: 'state=failed' }))).items;
    let replica = service;
    for (let second = 0; second < 900 && (!hasFailed || running.size < others); second += 1) {
      if (isDead) {
        replica.crash();
        [isDead, crashes] = [false, crashes + 1];
        await world.clock.advance(restartMs);
        replica = await serve(`after-crash-${crashes}`);
      }
      await world.clock.advance(1_000);
      hasFailed =
        replica.hosts[0]!.view.get('jobs_actors_troupe_dev.default.bad')?.record.actor.value === 'failed';
    }
    return { crashes, failed: await failed(), running };
  }

  test('is never an askActor, which only waits', async () => {
    const Absent = jobKind({});
    const input = { id: 'a', event: { type: 'work' }, timeoutMs: null };
    const states = { asking: { invoke: { src: askActor(Absent), input, onError: 'failed' } }, failed: {} };
    const Asker = defineKind({ kind: 'Asker', machine: createMachine({ initial: 'asking', states } as any) });
    const { world, run, api, serve, service } = await startKinds(Absent);
    await run(service.stop());
    let replica = await serve('asker', [Asker]);
    await run(api.actor(Asker, 'a').send({ type: 'start' }));
    for (let crashes = 0; crashes < 4; crashes += 1) {
      replica.crash();
      replica = await serve('asker', [Asker]);
      await world.clock.advance(2_000);
    }
    const { value, machine } = replica.hosts[0]!.view.get('askers_actors_troupe_dev.default.a')!.record.actor;
    expect([value, machine?.restarts]).toEqual(['asking', undefined]);
  });

  test('fails through onError, and withRetry does not repeat it', async () => {
    const { crashes, failed } = await crashLoop(100, 0, (logic) => withRetry(logic, { attempts: Infinity }));
    expect(crashes).toBe(4);
    expect(failed[0]!.status.context).toEqual({
      error: '"work" is not started again: its process died 4 times while it was running',
    });
  });

  test.each([
    ['at once', 100, 20],
    ['after 20 seconds', 20_000, 2],
  ])('is the only one to fail, if it does so %s [long]', async (_, afterMs, others) => {
    const { crashes, failed, running } = await crashLoop(afterMs, others);
    expect([failed.map(({ metadata }) => metadata.name), running.size]).toEqual([['bad'], others]);
    expect(crashes).toBeLessThanOrEqual(10);
  });

  test('is counted when its attempts time out while the replica is down [long]', async () => {
    const policy = { attempts: Infinity, timeoutMs: 5_000, backOffMs: 0 };
    const { crashes, failed } = await crashLoop(100, 0, (logic) => withRetry(logic, policy), 6_000);
    expect([crashes, failed.length]).toEqual([4, 1]);
  });
});

test('handovers are not counted as crashes', async () => {
  const start = jest.fn();
  const Job = jobKind({ work: fromCallback(start) });
  const { run, api, serve, service } = await startKinds(Job);
  await run(api.actor(Job, 'a').send({ type: 'work' }));
  for (let [replica, count] = [service, 0]; count < 6; count += 1) {
    await run(replica.stop());
    replica = await serve(`next-${count}`);
  }
  expect([start.mock.calls.length, (await run(api.actor(Job, 'a').get())).status.phase]).toEqual([7, 'work']);
});

describe('concurrency', () => {
  test('limits a kind and one logic, and the wait does not count towards timeoutMs', async () => {
    const [active, peak] = [
      { slow: 0, quick: 0 },
      { slow: 0, all: 0 },
    ];
    const work = (name: keyof typeof active) =>
      fromPromise(async () => {
        active[name] += 1;
        peak.slow = Math.max(peak.slow, active.slow);
        peak.all = Math.max(peak.all, active.slow + active.quick);
        await world.clock.sleep(1_000);
        active[name] -= 1;
      });
    const Job = jobKind(
      { slow: withRetry(work('slow'), { attempts: 1, timeoutMs: 1_500 }), quick: work('quick') },
      { concurrency: { total: 5, actors: { slow: 2 } } },
    );
    const { world, run, api } = await startKinds(Job);
    const sends = Array.from({ length: 20 }, (_, at) =>
      api.actor(Job, `j${at}`).send({ type: at < 10 ? 'slow' : 'quick' }),
    );
    await run(Promise.all(sends));
    await world.clock.advance(7_000);
    const { items } = await run(api.resource(Job).list({ fieldSelector: 'state=done' }));
    expect([peak, items.length]).toEqual([{ slow: 2, all: 5 }, 20]);
  });

  test('an attempt that has waited still times out', async () => {
    const work = withRetry(
      fromPromise(() => new Promise(() => {})),
      { attempts: 1, timeoutMs: 2_000 },
    );
    const Job = jobKind({ work }, { concurrency: 1 });
    const { world, run, api } = await startKinds(Job);
    await run(Promise.all(['a', 'b'].map((id) => api.actor(Job, id).send({ type: 'work' }))));
    const failed = async () =>
      (await run(api.resource(Job).list({ fieldSelector: 'state=failed' }))).items.length;
    await world.clock.advance(2_000);
    expect(await failed()).toBe(1);
    await world.clock.advance(2_000);
    expect(await failed()).toBe(2);
  });

  test('a callback gets the events that were sent while it waited', async () => {
    const got: string[] = [];
    const listen = fromCallback(({ input, receive }) => receive(({ n }: any) => got.push(`${input}${n}`)));
    const Job = jobKind({ listen }, { concurrency: 1 });
    const { run, api } = await startKinds(Job);
    for (const id of ['a', 'b']) await run(api.actor(Job, id).send({ type: 'listen' }));
    for (const n of [1, 2]) await run(api.actor(Job, 'b').send({ type: 'tell', n }));
    expect(got).toEqual([]);
    await run(api.actor(Job, 'a').delete());
    expect(got).toEqual(['b1', 'b2']);
  });

  test.each([
    [{ concurrency: 0 }, 'concurrency must be a whole number from 1'],
    [{ concurrency: { max: 1 } }, 'unknown option "concurrency.max"'],
    [{ concurrency: { actors: { wrok: 1 } } }, 'concurrency.actors.wrok is no promise'],
    [{ crashLimit: '2' }, 'crashLimit must be a whole number from 1'],
  ])('%j is refused', (options, text) => {
    expect(() => jobKind({ work: fromPromise(async () => {}) }, options)).toThrow(text);
  });
});

// Up to 0.11, a kind that 0.5.0 had run gave its work long idempotency keys.
import { defineHandlers, defineKind, invocationOf, withRetry } from 'troupe/actors';
import { fromPromise, setup } from 'xstate';
import { StepNames } from '../../../actors/machines/xstate/causes.ts';
import { CHECKED_RELEASE } from '../../../schemas/custom/definition.ts';
import { startKinds } from '../../support/user-kinds.ts';

const LONG_REF = 1.2345678901234567e-123;

function kindOf(sort: string, keys: string[]): any {
  const work = (key: string) => new Promise(() => keys.push(key));
  if (sort === 'a handler')
    return defineHandlers({ kind: 'Job', state: {}, handlers: { run: ({ key }) => work(key) } });
  const promise = fromPromise(({ self }) => work(invocationOf(self).key));
  const actors = { work: sort === 'withRetry' ? withRetry(promise) : promise };
  const states = { idle: { on: { run: 'running' } }, running: { invoke: { src: 'work' } } };
  return defineKind({
    kind: 'Job',
    machine: setup({ actors }).createMachine({ initial: 'idle', states } as any),
  });
}

test.each(['a handler', 'an invocation', 'withRetry'])(
  '%s that is running keeps its long key, and new work gets a short one',
  async (sort) => {
    const keys: string[] = [];
    const Job = kindOf(sort, keys);
    const { world, run, api, service, serve } = await startKinds(Job);
    const crd = api.resource('customresourcedefinitions').ref(Job.crd.metadata.name);
    const checked = async () => JSON.parse((await run(crd.get())).metadata.annotations![CHECKED_RELEASE]!);
    const former = jest.spyOn(StepNames.prototype, 'child').mockReturnValueOnce({ ref: LONG_REF });
    await run(api.actor(Job, 'a').send({ type: 'run' }));
    former.mockRestore();
    await run(service.stop());
    const annotations = { [CHECKED_RELEASE]: JSON.stringify({ ...(await checked()), shortKeys: undefined }) };
    await run(crd.patch({ metadata: { annotations } }));

    await serve('s2');
    await world.clock.advance(5_000);
    await run(api.actor(Job, 'b').send({ type: 'run' }));
    const long = `${(await run(api.actor(Job, 'a').get())).metadata.uid}.${LONG_REF}`;
    expect(keys).toEqual([long, long, expect.stringMatching(/^[\da-f-]{36}$/)]);
    // A replica of 0.11 reads this.
    expect((await checked()).shortKeys).toBe(true);
  },
);

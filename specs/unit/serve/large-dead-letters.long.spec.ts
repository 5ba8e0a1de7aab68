// The event of a failed call is kept, however large it is and however badly it compresses.
import { defineHandlers } from 'troupe/actors';
import { startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';

const MIB = 2 ** 20;

function noise(length: number): string {
  const blocks = Array.from({ length: Math.ceil(length / 42) }, (_, at) => sha256(String(at)));
  return Buffer.from(blocks.join(''), 'hex').toString('base64').slice(0, length);
}

async function failed(maxPayloadBytes: number, length: number) {
  const bug = { isFixed: false };
  const Till = defineHandlers({
    kind: 'Till',
    state: { digests: [] as string[] },
    handlers: {
      add({ state }, text: string) {
        if (!bug.isFixed) throw new Error('no luck');
        state.digests.push(sha256(text));
      },
    },
  });
  const world = new KernelWorld(maxPayloadBytes).withKinds(POD_KINDS);
  await world.host('h1');
  const run = async <T>(work: Promise<T>) => {
    const result = await world.clock.until(work);
    await world.clock.advance(1_000);
    return result;
  };
  await run(startKindHosts({ world: world.of('s1'), cluster: 'spec', name: 's1', definitions: [Till] }));
  const api = world.client();
  const till = api.actor(Till, 'a');
  const texts = [noise(length), 'small'];
  for (const input of texts) await run(till.send({ type: 'add', input }));
  const letters = async () => (await run(api.list('deadletters'))).items as any[];
  return { world, api, run, Till, till, bug, texts, letters };
}

test.each([
  [MIB / 4, MIB / 4 - 8_000],
  [MIB, MIB - 8_000],
  [8 * MIB, MIB - 100],
])(
  'with messages of %i bytes, a failed call of %i ends, and retry applies it',
  async (maxPayloadBytes, length) => {
    const { api, run, Till, till, bug, texts, letters } = await failed(maxPayloadBytes, length);
    expect((await run(till.why())).waits).toEqual([]);
    expect((await letters()).filter(({ spec }) => spec.partOf).length).toBeGreaterThan(1);
    expect(await run(api.failures(Till))).toMatchObject([{ messages: 2 }]);
    bug.isFixed = true;
    expect(await run(till.retry())).toMatchObject({ messages: 2, skipped: 0 });
    expect((await run(till.get())).status.state.digests).toEqual(texts.map((text) => sha256(text)));
    expect(await letters()).toEqual([]);
  },
);

test('the parts of a dead letter are kept as long as it is, and no longer', async () => {
  const { world, api, run, letters } = await failed(8 * MIB, MIB - 100);
  const stored = await letters();
  await world.clock.advance(120_000);
  expect(await letters()).toHaveLength(stored.length);
  const { name } = stored.find(({ spec }) => spec.parts).metadata;
  await expect(run(api.redeliver(`${name}-1`))).rejects.toThrow(`it is a part of "${name}"`);
  await run(api.delete('deadletters', name));
  await world.clock.advance(3_600_000);
  expect((await letters()).map(({ spec }) => spec.event)).toEqual([expect.stringContaining('small')]);
});

test('an erasure removes the parts', async () => {
  const { run, till, letters } = await failed(8 * MIB, MIB - 100);
  expect([await run(till.erase()), await letters(), await run(till.erase())]).toEqual([true, [], false]);
});

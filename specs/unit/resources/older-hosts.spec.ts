// Writes during a rolling upgrade from a release without numbered writes and typed patches.
import { OUTCOME_WINDOW_MS } from '../../../actors/runtime/ledger/outcomes.ts';
import { decode, encode, HEADER } from '../../../messaging/envelope.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { PATCH_MEDIA_TYPES } from '../../../schemas/patch/apply-patch.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { ScriptedApi } from '../client/scripted-api.ts';

const id = { plural: 'configmaps', namespace: 'default', name: 'm' };
const map = (data: object, resourceVersion?: string) =>
  ({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'm', namespace: 'default', resourceVersion },
    data,
  }) as any;

test('a write is applied once if one of its copies lost its session on an older host', async () => {
  const world = new KernelWorld();
  const { kernel } = await world.host('h1');
  const [client, bus, subjects] = [world.client(), world.network.bus('old'), subjectsOf(world.cluster)];
  await world.clock.until(client.create(map({ n: '0' })));
  expect(kernel.mayLoseSessions).toBe(false);
  bus.publish(
    subjects.hostBeat('old'),
    encode({ host: 'old', incarnation: 'a', number: 1, state: 'gone', reads: {} }),
  );
  const send = async (n: string, headers: Record<string, string>) => {
    const options = { timeoutMs: 30_000, headers };
    return decode(
      (await world.clock.until(bus.request(subjects.api('patch', id), encode({ data: { n } }), options)))
        .data,
    );
  };
  const numbered = (sequence: number) => ({ [HEADER.session]: `s ${sequence} ${sequence} 0` });

  await send('1', { [HEADER.id]: 'first', ...numbered(1) });
  await send('2', { [HEADER.id]: 'second' });
  await send('3', { [HEADER.id]: 'third', ...numbered(3) });
  const copies = [
    await send('1', { [HEADER.id]: 'first' }),
    await send('2', { [HEADER.id]: 'second', ...numbered(4) }),
  ];

  expect(copies).toMatchObject([{ data: { n: '1' } }, { data: { n: '2' } }]);
  expect(await world.clock.until(client.get('configmaps', 'm'))).toMatchObject({ data: { n: '3' } });
  await world.clock.until(world.clock.sleep(OUTCOME_WINDOW_MS));
  expect(kernel.mayLoseSessions).toBe(false);
});

describe.each(['patch: unknown option "patchType"; supported options: dryRun', 'a patch must be an object'])(
  'after %j',
  (refusal) => {
    const patchWith = (options: object) => {
      const rig = new ScriptedApi();
      let reads = 0;
      rig.script = ({ verb, options: sent, respond, fail }) => {
        if (verb === 'get') reads += 1;
        if (verb === 'get') respond(map({ a: 'x' }, String(reads)));
        else if (sent.patchType) fail(new TroupeError('BAD_REQUEST', refusal));
        else if (sent.resourceVersion === '1') fail(new TroupeError('CONFLICT', 'modified'));
        else respond(map({}, '3'));
      };
      const patch = [{ op: 'move', from: '/data/a', path: '/data/b' }];
      return {
        rig,
        done: rig.clock.until(rig.client.raw.patch(id, { patch, type: PATCH_MEDIA_TYPES.json, options })),
      };
    };

    test('the client applies a JSON patch itself, and repeats it after a conflict', async () => {
      const { rig, done } = patchWith({ requestId: 'mine' });
      await done;
      const patches = rig.requests.filter(({ verb }) => verb === 'patch');
      expect(patches.map((request) => request.id)).toEqual(['mine', '1/mine', '2/mine']);
      expect([patches[2]!.body, patches[2]!.options]).toEqual([
        { data: { a: null, b: 'x' } },
        { resourceVersion: '2' },
      ]);
    });

    test("the caller's own precondition still fails", async () => {
      await expect(patchWith({ resourceVersion: '1' }).done).rejects.toMatchObject({ code: 'CONFLICT' });
    });
  },
);

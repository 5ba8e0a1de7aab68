// Kills `troupe volume restore` after each of its writes, for every state of a claim and every source. Running it again
// must finish the restore, no pod may mount other data meanwhile, and every replaced volume must keep its data.
import '../../../cli/commands/volume.ts';
import { MemoryStorage } from '../../../drivers/storage/memory.ts';
import { timestamp } from '../../../schemas/time.ts';
import { CLAIM, SnapshotWorld } from '../../support/snapshot-world.ts';

jest.setTimeout(300_000);
afterEach(() => jest.restoreAllMocks());

const SCHEDULE = { 'troupe.dev/snapshot-schedule': '@yearly', 'troupe.dev/snapshot-keep': '3' };

async function scale(world: SnapshotWorld, replicas: number): Promise<void> {
  await world.patch('statefulsets', 'db', { spec: { replicas } });
  await world.advanceSeconds(5);
}

/** Leaves only what a deleted namespace leaves. */
async function deleteClaim(world: SnapshotWorld): Promise<void> {
  await scale(world, 0);
  for (const name of ['monday', 'tuesday']) await world.remove('volumesnapshots', name);
  await world.remove('persistentvolumeclaims', CLAIM);
}

async function rollBack(world: SnapshotWorld): Promise<void> {
  await world.troupe(`volume restore ${CLAIM} --snapshot tuesday --yes`);
  await world.advanceSeconds(5);
}

const STATES = {
  healthy: async () => {},
  lost: (world) => world.loseNode('n1'),
  deleted: deleteClaim,
  recreated: async (world) => {
    await deleteClaim(world);
    await scale(world, 1);
    await world.save('reinstalled');
  },
  unbound: async (world) => {
    const { volumeClaimTemplates } = (await world.read('statefulsets', 'db')).spec;
    await deleteClaim(world);
    const metadata = { name: CLAIM, annotations: SCHEDULE };
    await world.create({
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata,
      spec: volumeClaimTemplates[0].spec,
    });
  },
  'rolled back': rollBack,
  'moved from a node that has returned': async (world) => {
    await world.loseNode('n1');
    await rollBack(world);
    await world.startNode('n1');
    await world.advanceSeconds(5);
  },
  'failing to restore': async (world) => {
    await world.troupe(`volume restore ${CLAIM} --snapshot tuesday`, () =>
      world.api.delete('secrets', 'restic').then(() => 'y'),
    );
    await world.advanceSeconds(5);
  },
} satisfies Record<string, (world: SnapshotWorld) => Promise<void>>;

const EXPECTED = { last: 'tuesday', snapshot: 'monday', at: 'monday', volume: 'unsaved' };
type Case = [keyof typeof STATES, keyof typeof EXPECTED];
const cross = (states: Case[0][], sources: Case[1][]) =>
  states.flatMap((state) => sources.map((source): Case => [state, source]));
const CASES = [
  ...cross(['lost'], ['last', 'at']),
  ...cross(['healthy', 'deleted', 'recreated', 'unbound'], ['snapshot', 'at']),
  ...cross(['rolled back', 'moved from a node that has returned', 'failing to restore'], ['volume']),
];

/** Resolves to false if the command had no further write. */
async function killAfter(world: SnapshotWorld, line: string, writes: number): Promise<boolean> {
  let left = writes;
  const spies = (['create', 'patch', 'delete'] as const).map((verb) => {
    const original: any = world.api[verb].bind(world.api);
    return jest.spyOn(world.api, verb).mockImplementation(async (...args: unknown[]) => {
      left -= 1;
      if (left < 0) throw new Error('killed');
      return original(...args);
    });
  });
  const outcome = await world.troupe(line);
  for (const spy of spies) spy.mockRestore();
  expect(outcome).toEqual({ code: left < 0 ? 1 : 0, text: expect.any(String) });
  return left < 0;
}

/** The text in the volume, on whichever node has it. */
function rowsIn(world: SnapshotWorld, directory: string): string {
  const path = `${directory}/rows`;
  const home = [...world.nodes.values()].find(({ machine }) => machine.volumes.tree.lstat(path));
  return String(home?.machine.volumes.read([{ containerPath: '/', hostPath: '' }], path));
}

function recordMounts(world: SnapshotWorld): Set<string> {
  const mounted = new Set<string>();
  const { publish } = MemoryStorage.prototype;
  jest.spyOn(MemoryStorage.prototype, 'publish').mockImplementation(function (this: MemoryStorage, ...args) {
    mounted.add(rowsIn(world, String(args[0].source.local!.path)));
    return publish.apply(this, args);
  });
  return mounted;
}

async function volumesOf(world: SnapshotWorld): Promise<Record<string, string>> {
  const { items } = await world.clock.until(world.api.list('persistentvolumes'));
  return Object.fromEntries(
    items.map(({ metadata, spec }: any) => [metadata.name, rowsIn(world, spec.local.path)]),
  );
}

async function prepare([state, source]: Case) {
  const world = await new SnapshotWorld().open(SCHEDULE);
  await world.patch('volumesnapshotclasses', 'offsite', { deletionPolicy: 'Retain' });
  await world.save('monday');
  const at = timestamp(world.clock.now());
  await world.advanceSeconds(1);
  await world.save('tuesday');
  await world.write('unsaved');
  await world.startNode('n2');
  const values = { snapshot: 'monday', at, volume: (await world.claim(CLAIM)).spec!.volumeName };
  await STATES[state](world);
  return {
    world,
    line: `volume restore --yes${source === 'last' ? '' : ` ${CLAIM} --${source} ${values[source]}`}`,
  };
}

test.each(CASES)('a claim that is %s, by %s', async (state, source) => {
  for (let writes = 1, isKilled = true; isKilled; writes += 1) {
    jest.restoreAllMocks();
    const { world, line } = await prepare([state, source]);
    const volumes = await volumesOf(world);
    const mounted = recordMounts(world);
    isKilled = await killAfter(world, line, writes);
    await world.advanceSeconds(5);
    const again = await world.troupe(line);
    await scale(world, 1);
    if (state === 'failing to restore') await world.advanceSeconds(30);
    expect({ writes, ...again }).toEqual({ writes, code: 0, text: expect.any(String) });
    expect({ writes, mounted: [...mounted] }).toEqual({ writes, mounted: [EXPECTED[source]] });
    expect(await world.database()).toMatch(new RegExp(`^Running on n.: ${EXPECTED[source]}$`));
    expect(await volumesOf(world)).toMatchObject(volumes);
    expect((await world.claim(CLAIM)).metadata.annotations).toMatchObject(SCHEDULE);
  }
});

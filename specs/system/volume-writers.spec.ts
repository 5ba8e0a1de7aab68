// Two real storage drivers that write snapshots of the same volume to one restic repository, as after a clone.

import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ResticSnapshots } from '../../actors/node/drivers/storage/real-snapshots/snapshots.ts';
import { pauseNothing } from '../../actors/node/ports/snapshot-rules.ts';
import { LOCAL_PATH } from '../../actors/node/ports/storage.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { CHANGES_OF_MACHINE, disguiseCopy, fakeMachine } from '../support/fake-machine.ts';
import { PASSWORD, restic, shell } from '../support/restic.ts';
import { provision, type Side, sides } from '../support/storage-sides.ts';

jest.setTimeout(180_000);
const root = mkdtempSync('/tmp/troupe-writers-');
let first: Side;
let second: Side;

beforeAll(async () => {
  first = await sides.real!();
  second = await sides.real!();
});

afterEach(() => jest.restoreAllMocks());

afterAll(async () => {
  await first.close();
  await second.close();
  rmSync(root, { recursive: true });
});

test('a node reports a snapshot of its volume that it has not taken, once', async () => {
  const repository = join(root, 'twins');
  await restic(repository, ['init']);
  for (const side of [first, second]) await provision(side, 'cloned');
  const parameters = { repository, secret: 'default/restic' };
  const request = { driver: LOCAL_PATH, source: { volumeHandle: 'cloned' }, parameters, secrets: PASSWORD };
  const reports: string[] = [];
  for (const name of ['a1', 'b1', 'a2', 'a2', 'a3', 'b2']) {
    const { storage } = name.startsWith('a') ? first : second;
    const answer: any = await storage.snapshot({ ...request, name, tags: ['volume=cloned'] });
    if (!answer.hasTwin) continue;
    reports.push(name);
    await storage.unsnapshot({ ...request, name, handle: answer.handle, adopts: true });
  }
  // A node without a memory adopts the snapshots that exist, as after an upgrade.
  expect(reports).toEqual(['a2', 'a2', 'b2']);
});

test('a node takes no other spelling of the repository for a twin', async () => {
  const path = join(root, 'spelled');
  await restic(path, ['init']);
  await provision(first, 'spelled');
  for (const [at, repository] of [path, `${path}/`, `${root}/.//spelled`, path].entries()) {
    const parameters = { repository, secret: 'default/restic' };
    const request = {
      driver: LOCAL_PATH,
      source: { volumeHandle: 'spelled' },
      parameters,
      secrets: PASSWORD,
    };
    const answer = await first.storage.snapshot({ ...request, name: `s${at}`, tags: ['volume=spelled'] });
    expect(answer).not.toHaveProperty('hasTwin');
  }
});

test('a copy reports its original once for all volumes, also the deleted ones', async () => {
  const repository = join(root, 'several');
  await restic(repository, ['init']);
  const parameters = { repository, secret: 'default/restic' };
  const removals = [];
  let from = '';
  for (const name of ['several-a', 'several-b', 'several-c']) {
    from = dirname(await provision(first, name));
    const request = { name, driver: LOCAL_PATH, secrets: PASSWORD };
    const take = { ...request, source: { volumeHandle: name }, parameters, tags: [`volume=${name}`] };
    removals.push({ ...request, handle: ((await first.storage.snapshot(take)) as any).handle });
  }
  await restic(repository, ['backup', '--tag', 'volume=../foreign', join(repository, 'config')]);
  const to = join(root, 'copy-several');
  shell(root, `cp -a ${dirname(from)} ${to}; cd ${to}/local-path; rm -r several-c .taken-several-c`);
  const copy = new ResticSnapshots(to, systemClock());
  for (const removal of removals)
    await expect(copy.remove(removal)).rejects.toMatchObject({ details: { hasTwin: true } });
  await copy.remove({ ...removals[0]!, adopts: true });
  for (const removal of removals) await copy.remove(removal);
  expect(readdirSync(join(repository, 'snapshots'))).toHaveLength(1);
});

test.each([
  ['with its memory', true],
  ['from 0.9', false],
])(
  'a copy of a directory %s deletes no snapshot of its original, and both report the other',
  async (_title, hasMemory) => {
    const repository = join(root, `copies-${hasMemory}`);
    await restic(repository, ['init']);
    const volume = `copied-${hasMemory}`;
    const [from, to] = [
      dirname(await provision(first, volume)),
      join(root, `copy-${hasMemory}`, 'local-path'),
    ];
    const parameters = { repository, secret: 'default/restic' };
    const request = {
      driver: LOCAL_PATH,
      source: { volumeHandle: volume },
      parameters,
      secrets: PASSWORD,
      tags: [`volume=${volume}`],
    };
    const { handle } = (await first.storage.snapshot({ ...request, name: 'original' })) as any;
    shell(root, `mkdir ${dirname(to)}; cp -a ${from} ${to}`);
    if (!hasMemory) shell(to, `rm -r .taken-${volume}`);
    const copy = new ResticSnapshots(dirname(to), systemClock());
    const removal = { name: 'original', driver: LOCAL_PATH, handle, secrets: PASSWORD };
    await expect(copy.remove(removal)).rejects.toMatchObject({ details: { hasTwin: true } });
    expect(await copy.take({ ...request, name: 'copy' }, pauseNothing)).toMatchObject({ hasTwin: true });
    await expect(copy.remove(removal)).rejects.toMatchObject({ details: { hasTwin: true } });
    await copy.remove({ ...removal, adopts: true });
    expect(await copy.take({ ...request, name: 'resumed' }, pauseNothing)).not.toHaveProperty('hasTwin');
    const count = () => readdirSync(join(repository, 'snapshots')).length;
    await expect(first.storage.unsnapshot(removal)).rejects.toMatchObject({ details: { hasTwin: true } });
    await first.storage.unsnapshot({ ...removal, adopts: true });
    expect(count()).toBe(3);
    await first.storage.unsnapshot(removal);
    expect(count()).toBe(2);
  },
);

test.each([
  ['has done nothing else', 'idle'],
  ['has failed to take a snapshot', 'failed'],
  ['has all identifiers of its original, which has written since', 'disguised'],
  ['is from 0.9, and has reported its original in one repository', 'reported'],
])('a copy that %s keeps the snapshots of a deleted volume in each repository', async (_title, name) => {
  const [from, to] = [dirname(await provision(first, name)), join(root, `copy-${name}/local-path`)];
  const request = { name, driver: LOCAL_PATH, secrets: PASSWORD };
  const places = [];
  for (const repository of [1, 2].map((at) => join(root, `${name}-copy-${at}`))) {
    await restic(repository, ['init']);
    const parameters = { repository, secret: 'default/restic' };
    const take = { ...request, source: { volumeHandle: name }, parameters, tags: [`volume=${name}`] };
    const { handle }: any = await first.storage.snapshot(take);
    places.push({ repository, take, removal: { ...request, handle } });
  }
  shell(root, `mkdir ${dirname(to)}; cp -a ${from} ${to}`);
  const copy = new ResticSnapshots(dirname(to), systemClock());
  const refuses = (removal: any) =>
    expect(copy.remove(removal)).rejects.toMatchObject({ details: { hasTwin: true } });
  const { take } = places[0]!;
  const memories = join(to, `.taken-${name}`);
  if (name === 'failed') {
    const failToPause = () => Promise.reject(new Error('no pause'));
    for (const one of places)
      await expect(copy.take({ ...one.take, name: 'copy' }, failToPause)).rejects.toThrow('no pause');
  } else if (name === 'disguised') {
    for (const file of readdirSync(memories)) disguiseCopy(join(memories, file));
    for (const one of places) await first.storage.snapshot({ ...one.take, name: 'later' });
  } else if (name === 'reported') {
    shell(to, `rm -r ${memories}`);
    expect(await copy.take({ ...take, name: 'copy' }, pauseNothing)).toMatchObject({ hasTwin: true });
    await copy.remove({ ...places.shift()!.removal, adopts: true });
  }
  shell(to, `rm -r ${name}`);
  for (const place of places) {
    const before = readdirSync(join(place.repository, 'snapshots'));
    await refuses(place.removal);
    await copy.remove({ ...place.removal, adopts: true });
    expect(readdirSync(join(place.repository, 'snapshots'))).toEqual(before);
    await copy.remove(place.removal);
    expect(readdirSync(join(place.repository, 'snapshots'))).toHaveLength(before.length - 1);
  }
});

describe('a node without a memory of the volume', () => {
  const repository = join(root, 'absent');
  const base = { driver: LOCAL_PATH, secrets: PASSWORD };
  const count = () => readdirSync(join(repository, 'snapshots')).length;
  let cases = 0;
  beforeAll(() => restic(repository, ['init']));

  /** A new volume of `first` with a snapshot, and the directory of a node that is older than that. */
  async function setUp() {
    cases += 1;
    const name = `absent-${cases}`;
    const directory = join(root, name);
    for (const folder of ['local-path', 'loop']) mkdirSync(join(directory, folder), { recursive: true });
    await provision(first, name);
    const parameters = { repository, secret: 'default/restic' };
    const take = { ...base, name, source: { volumeHandle: name }, parameters, tags: [`volume=${name}`] };
    const { handle }: any = await first.storage.snapshot(take);
    return { name, directory, take, removal: { ...base, name, handle } };
  }

  async function start(directory: string, clock = systemClock()) {
    const node = new ResticSnapshots(directory, clock);
    await node.open();
    return node;
  }

  /** A copy refuses until the cluster has recorded the twin, and each step is after a restart. */
  async function expectRemoval(directory: string, removal: any, isCopy: boolean) {
    const before = count();
    const remove = async (fields = {}) => (await start(directory)).remove({ ...removal, ...fields });
    if (isCopy) {
      for (let twice = 0; twice < 2; twice += 1)
        await expect(remove()).rejects.toMatchObject({ details: { hasTwin: true } });
      await remove({ adopts: true });
      expect(count()).toBe(before);
    }
    await remove();
    expect(count()).toBe(before - 1);
  }

  test.each(CHANGES_OF_MACHINE)('after $title refuses a deletion: $isCopy', async ({ change, isCopy }) => {
    const { directory, removal } = await setUp();
    const machine = fakeMachine(directory);
    await start(directory);
    change(machine);
    await expectRemoval(directory, removal, isCopy);
  });

  test.each([
    ['is upgraded from 0.9', false, undefined],
    ['has joined after the snapshot', false, 'mkdir -p TO/local-path TO/loop'],
    ['is a copy from 0.9', true, 'cp -a FROM TO'],
    [
      'is a copy from 0.9 without its times, and has had the volume',
      true,
      'mkdir FROM/local-path/NAME; cp -r FROM TO',
    ],
  ])('that %s refuses a deletion: %s', async (_title, isCopy, command) => {
    const { name, directory: from, removal } = await setUp();
    const directory = command ? `${from}-new` : from;
    if (command)
      shell(root, command.replaceAll('NAME', name).replaceAll('FROM', from).replaceAll('TO', directory));
    await start(directory);
    shell(directory, `rm -rf local-path/${name}`);
    await expectRemoval(directory, removal, isCopy);
  });

  test.each([
    ["is the volume's node, and has started before", true, 'own'],
    ["is the volume's node, and has started after", false, 'own'],
    ['has the volume from 0.9, and has started before', true, 'kept'],
    ['stands in for a node that was lost before', true, 'other'],
    ['stands in for a node that was lost after', false, 'other'],
  ])('that %s a later snapshot refuses a deletion: %s', async (_title, hasTwin, whose) => {
    const { directory, take, removal } = await setUp();
    const [early, before] = [await start(directory), Date.now()];
    if (whose === 'kept') mkdirSync(join(directory, 'local-path', take.name));
    // restic stores the time in whole seconds.
    await systemClock().sleep(1_000);
    await first.storage.snapshot({ ...take, name: `${take.name}-later` });
    const node = hasTwin && whose !== 'other' ? early : await start(directory);
    const request = {
      ...removal,
      idleSince: whose !== 'other' ? 1 : hasTwin ? before : Date.now(),
      isVolumeNode: whose !== 'other',
    };
    if (hasTwin) {
      await expect(node.remove(request)).rejects.toMatchObject({ details: { hasTwin } });
      await node.remove({ ...request, adopts: true });
    }
    const stored = count();
    await node.remove(request);
    expect(count()).toBe(stored - 1);
  });

  test('that is a copy refuses a deletion, although its clock was behind at first', async () => {
    const { directory, removal } = await setUp();
    await start(directory);
    shell(root, `cp -a ${directory} ${directory}-new`);
    const early = await start(`${directory}-new`, { ...systemClock(), now: () => 1 });
    await expect(early.remove(removal)).rejects.toMatchObject({ details: { hasTwin: true } });
    await expectRemoval(`${directory}-new`, removal, true);
  });

  test('that is new deletes, although its machine ID is from the future', async () => {
    const { directory, removal } = await setUp();
    fakeMachine(directory).newMachineId();
    await start(directory);
    await expectRemoval(directory, removal, false);
  });

  test.each(['', 'null', '{"version":1,"volumes":5}'])('replaces the memory %j', async (text) => {
    const { directory, removal } = await setUp();
    writeFileSync(join(directory, 'snapshot-writer.json'), text);
    await expectRemoval(directory, removal, false);
  });
});

test('a node records its origin at its start, and forgets a deleted volume once that has no snapshots', async () => {
  const repository = join(root, 'forgotten');
  await restic(repository, ['init']);
  const folder = dirname(await provision(first, 'forgotten-not'));
  expect(readdirSync(dirname(folder))).toContain('snapshot-writer.json');
  const base = {
    driver: LOCAL_PATH,
    secrets: PASSWORD,
    parameters: { repository, secret: 'default/restic' },
  };
  const take = (name: string): Promise<any> =>
    first.storage.snapshot({ ...base, name, source: { volumeHandle: name }, tags: [`volume=${name}`] });
  for (const name of ['forgotten', 'forgotten-kept', 'forgotten-recent']) {
    await provision(first, name);
    const { handle } = await take(name);
    await first.storage.unprovision({ name, provisioner: LOCAL_PATH } as never);
    if (name !== 'forgotten-kept') await first.storage.unsnapshot({ ...base, name, handle });
  }
  shell(folder, 'touch -d "2 days ago" .taken-forgotten/* .taken-forgotten-kept/*');
  await take('forgotten-not');
  expect(readdirSync(folder).filter((name) => name.startsWith('.taken-forgotten'))).toEqual(
    ['kept', 'not', 'recent'].map((name) => `.taken-forgotten-${name}`),
  );
});

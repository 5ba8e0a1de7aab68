// Conformance spec for the snapshots of the Storage adapters. The real one needs root and restic.
import { join } from 'node:path';
import { type InternalStorage, LOCAL_PATH } from '../../actors/node/ports/storage.ts';
import { PASSWORD } from '../support/restic.ts';
import { selectSides } from '../support/sides.ts';
import { type Side, sides } from '../support/storage-sides.ts';

describe.each(selectSides(Object.keys(sides)))('snapshots: %s', (name) => {
  let side: Side;
  beforeEach(async () => {
    side = await sides[name]!();
  });
  afterEach(() => side.close());

  function provision(provisioner: string, more: object = {}): Promise<any> {
    const request = { name: 'pvc-1', provisioner, parameters: {}, sizeBytes: 2 ** 20, accessModes: [] };
    return side.storage.provision({ ...request, volumeMode: 'Filesystem', ...more });
  }

  test('takes a snapshot once, finds it by its claim, restores it and deletes it', async () => {
    const { storage } = side;
    const file = `${(await provision(LOCAL_PATH)).source.local!.path}/file`;
    const repository = await side.createRepository();
    const base = {
      name: 's',
      driver: LOCAL_PATH,
      secrets: PASSWORD,
      parameters: { repository, secret: 'a/b' },
    };
    const take = {
      ...base,
      source: { volumeHandle: 'pvc-1' },
      claim: { namespace: 'a', name: 'b', uid: 'u' },
    };
    await expect(storage.snapshot({ ...take, secrets: {} })).rejects.toThrow('lacks RESTIC_PASSWORD');
    await expect(storage.snapshot({ ...take, secrets: { ...PASSWORD, HOME: '/' } })).rejects.toThrow(
      'unknown key HOME',
    );
    await side.write(file, 'saved');
    const taken: any = await storage.snapshot(take);
    await side.write(file, 'later');
    expect(await storage.snapshot(take)).toEqual(taken);
    const byClaim = { ...base, source: { snapshotHandle: `${repository}#claim=a/b` } };
    expect(await storage.snapshot(byClaim)).toEqual(taken);
    const restore = { name: 'pvc-2', from: { snapshotHandle: taken.handle }, secrets: PASSWORD };
    const copy = await provision(LOCAL_PATH, restore);
    for (let twice = 0; twice < 2; twice += 1) await storage.unsnapshot({ ...base, handle: taken.handle });
    expect(await provision(LOCAL_PATH, restore)).toEqual(copy);
    expect(await side.read(`${copy.source.local!.path}/file`)).toBe('saved');
    await expect(provision(LOCAL_PATH, { ...restore, name: 'pvc-3' })).rejects.toThrow('has no snapshot');
    const isMissing = (path: string) =>
      (storage as InternalStorage).isMissingAsync?.(path) ?? storage.isMissing!(path);
    expect(await isMissing(join(file, '../../pvc-2'))).toBe(false);
    expect(await isMissing(join(file, '../../pvc-3'))).toBe(true);
  }, 120_000);

  test('lists a repository, refuses an uncertain choice, and reports damage until it is repaired', async () => {
    const { storage } = side;
    await provision(LOCAL_PATH);
    const repository = await side.createRepository();
    const base = {
      name: 's',
      driver: LOCAL_PATH,
      secrets: PASSWORD,
      parameters: { repository, secret: 'a/b' },
    };
    const take = (uid: string, verifies: boolean): Promise<any> => {
      const origin = {
        claim: { namespace: 'a', name: 'b', uid },
        tags: ['cluster=dev', `cluster-uid=${uid}`],
      };
      return storage.snapshot({ ...base, ...origin, name: uid, source: { volumeHandle: 'pvc-1' }, verifies });
    };
    const find = (selector: string): Promise<any> =>
      storage.snapshot({ ...base, source: { snapshotHandle: `${repository}#${selector}` } });
    const check = () => storage.checkRepository!({ ...base, repository, prunes: true });
    const ours = await take('ours', false);
    const theirs = await take('theirs', true);
    expect([ours.isVerified, theirs.isVerified]).toEqual([undefined, true]);
    await expect(find('claim=a/b')).rejects.toThrow(/several clusters.*cluster-uid=ours/);

    const repair = await side.damage(ours.handle);
    expect(JSON.parse((await find('list=0/a/b')).listing)).toMatchObject({
      snapshots: [{ id: theirs.handle.slice(-64) }],
      unreadable: [ours.handle.slice(-64, -56)],
    });
    await expect(find('claim=a/b')).rejects.toThrow('cannot be read, and may be the newest');
    expect(await check()).toContain('invalid data');
    await expect(storage.unsnapshot({ ...base, handle: ours.handle })).rejects.toThrow('cannot be read');
    await repair();
    expect(await find('claim=a/b,cluster-uid=ours')).toEqual(ours);
    expect(await check()).toBeUndefined();
  }, 180_000);

  test('rejects snapshot calls for an unregistered CSI driver', async () => {
    const driver = 'none.example.com';
    const take = { name: 's', driver, source: { volumeHandle: 'v' }, parameters: {} };
    const unknown = `driver name ${driver} not found in the list of registered CSI drivers`;
    await expect(side.storage.snapshot(take)).rejects.toThrow(unknown);
    await expect(side.storage.unsnapshot({ name: 's', driver, handle: 'h' })).rejects.toThrow(unknown);
  });
});

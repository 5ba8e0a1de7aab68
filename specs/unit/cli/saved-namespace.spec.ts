// The restore of a namespace reads the records of the backup a fixed number of times.
import { SavedNamespace } from '../../../cli/namespace-restore/saved-namespace.ts';
import { encode } from '../../../messaging/envelope.ts';

test('the snapshot of a further claim is dated without a pass over the backup', () => {
  let reads = 0;
  const record = (key: string, object: object) => ({
    get key() {
      reads += 1;
      return key;
    },
    value: encode({ object: { metadata: { name: key.split('.')[2] }, ...object }, actor: {} }),
    revision: 1,
  });
  const records = [
    record('namespaces._.shop', {}),
    record('volumesnapshotcontents._.first', { status: { snapshotHandle: 'known' } }),
  ];
  const backup = new SavedNamespace({ cluster: 'dev', revision: 1, records }, 'shop');
  const isOlderThan = (handle: string) => backup.isOlderThan({ handle, takenAt: 1 } as any);
  expect(isOlderThan('new')).toBe(true);
  reads = 0;
  expect([isOlderThan('known'), isOlderThan('newer'), reads]).toEqual([false, true, 0]);
});

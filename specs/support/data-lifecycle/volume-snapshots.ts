// Snapshots of local volumes, their schedules, and the claims restored from them. A simulated node loses its files at a
// restart, so each round has new claims, and only the objects are compared. bad-week.spec.ts compares the data.
import { LAST_MOMENT } from '../../../schemas/jetstream/positions.ts';
import {
  LOCAL_PATH,
  RELEASED_FOR_RESTORE,
  REPLACED_VOLUME,
  RESTORE_FROM,
  RESTORE_ID,
} from '../../../schemas/volume/local-path.ts';
import { SNAPSHOT_API } from '../../../schemas/volume/snapshot.ts';
import { until } from '../real-cluster.ts';
import type { Data, Round } from './data.ts';
import { eventually, type Site } from './site.ts';

const CLAIMS = 'persistentvolumeclaims';
const PLURALS = [
  CLAIMS,
  'persistentvolumes',
  'volumesnapshotclasses',
  'volumesnapshots',
  'volumesnapshotcontents',
];
const ROTATION = {
  'troupe.dev/snapshot-schedule': '@every 24h',
  'troupe.dev/snapshot-keep': '1',
  'troupe.dev/snapshot-keep-daily': '7',
};
const SCHEDULE = { ...ROTATION, 'troupe.dev/snapshot-class': 'offsite' };
/** The time of the check is in the future, so that no check changes these during a round. */
const CLASS_ANNOTATIONS = {
  'troupe.dev/rotate-scheduled': 'true',
  'troupe.dev/checked-at': '2100-01-01T00:00:00Z',
};
const DAMAGE = {
  'troupe.dev/damage': 'a pack does not exist',
  'troupe.dev/damaged-at': '2020-01-01T00:00:00Z',
  'troupe.dev/two-writers': '2020-01-01T00:00:00Z',
};

async function storedObjects({ troupe }: Round) {
  const found: Record<string, object> = {};
  for (const plural of PLURALS)
    for (const { metadata, ...fields } of (await troupe.list(plural)).items) {
      const { name, uid, labels, annotations, deletionTimestamp } = metadata;
      found[`${plural}/${name}`] = { uid, labels, annotations, deletionTimestamp, ...fields };
    }
  return found;
}

function waitFor({ troupe }: Round, plural: string, name: string, isDone: (object: any) => unknown) {
  const poll = async (): Promise<any> => {
    const object = await eventually(() => troupe.get(plural, name));
    return isDone(object) ? object : undefined;
  };
  return until(`${plural}/${name}: ${isDone}`, poll, 60_000);
}

/** A class that needs no pod. It uses one node, because each simulated node has its own repositories. */
function classOf(node: string) {
  return {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata: { name: node },
    provisioner: LOCAL_PATH,
    allowedTopologies: [{ matchLabelExpressions: [{ key: 'kubernetes.io/hostname', values: [node] }] }],
  };
}

/** Creates a claim, and a snapshot with its name that counts for its schedule. Resolves to the name of its volume. */
async function createWithSnapshot(round: Round, name: string, storageClassName: string): Promise<string> {
  await round.troupe.create({
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name, annotations: SCHEDULE },
    spec: { storageClassName, accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } },
  });
  const { metadata, spec } = await waitFor(round, CLAIMS, name, ({ status }) => status?.phase === 'Bound');
  await round.troupe.create({
    apiVersion: SNAPSHOT_API,
    kind: 'VolumeSnapshot',
    metadata: { name, labels: { 'troupe.dev/scheduled-for': metadata.uid }, annotations: ROTATION },
    spec: { volumeSnapshotClassName: 'offsite', source: { persistentVolumeClaimName: name } },
  });
  await waitFor(round, 'volumesnapshots', name, ({ status }) => status?.readyToUse);
  return spec.volumeName;
}

/** The writes of `troupe volume restore`. */
async function restore(round: Round, name: string, volume: string): Promise<void> {
  const spec = { persistentVolumeReclaimPolicy: 'Retain', claimRef: { uid: RELEASED_FOR_RESTORE } };
  const annotations = { [LAST_MOMENT]: JSON.stringify({ at: Date.now(), positions: { 'GONE/reader': 6 } }) };
  await round.troupe.patch('persistentvolumes', volume, { metadata: { annotations }, spec });
  await waitFor(round, CLAIMS, name, ({ status }) => status.phase === 'Lost');
  await round.troupe.patch(CLAIMS, name, {
    metadata: { annotations: { [RESTORE_FROM]: name, [RESTORE_ID]: name } },
  });
  await waitFor(round, CLAIMS, name, ({ metadata }) => metadata.annotations[REPLACED_VOLUME] === volume);
  await waitFor(round, CLAIMS, name, ({ status }) => status.phase === 'Bound');
  await waitFor(round, 'persistentvolumes', volume, ({ status }) => status.phase === 'Released');
}

/** What a restore keeps of the `replaced` objects: each volume that the backup lacks, released from its claim. */
export function newerVolumes(saved: any, replaced: any): object {
  const newer = Object.entries<any>(replaced).filter(
    ([key]) => key.startsWith('persistentvolumes/') && !(key in saved),
  );
  const released = ({ annotations, spec }: any) =>
    expect.objectContaining({
      annotations: expect.objectContaining({ ...annotations, 'troupe.dev/former-claim': expect.any(String) }),
      spec: {
        ...spec,
        persistentVolumeReclaimPolicy: 'Retain',
        claimRef: expect.objectContaining({ name: spec.claimRef.name, uid: RELEASED_FOR_RESTORE }),
      },
      status: expect.objectContaining({ phase: 'Released' }),
    });
  return Object.fromEntries(newer.map(([key, volume]) => [key, released(volume)]));
}

export function volumeSnapshots(site: Site): Data {
  return {
    needsCluster: true,
    async write(round) {
      const { troupe, model, number } = round;
      const metadata = { name: 'offsite' };
      const secret = { metadata, stringData: { RESTIC_PASSWORD: 'password' } };
      await troupe.apply({ apiVersion: 'v1', kind: 'Secret', ...secret });
      const parameters = { repository: '/backups', secret: 'default/offsite' };
      const offsite = {
        apiVersion: SNAPSHOT_API,
        kind: 'VolumeSnapshotClass',
        driver: LOCAL_PATH,
        deletionPolicy: 'Retain',
        parameters,
        metadata: { ...metadata, annotations: CLASS_ANNOTATIONS },
      };
      const damaged = {
        ...offsite,
        metadata: { name: 'damaged', annotations: { ...CLASS_ANNOTATIONS, ...DAMAGE } },
        parameters: { ...parameters, repository: '/damaged' },
      };
      for (const one of [offsite, damaged]) await troupe.apply(one);
      const node = site.machines[0]!.name;
      await troupe.apply(classOf(node));
      const create = (name: string) => createWithSnapshot(round, name, node);
      const [, volume] = await Promise.all([create(`kept-${number}`), create(`restored-${number}`)]);
      await restore(round, `restored-${number}`, volume);
      model.records.storage = await eventually(() => storedObjects(round));
    },
    async compare(round) {
      expect(await eventually(() => storedObjects(round))).toEqual(round.model.records.storage);
    },
  };
}

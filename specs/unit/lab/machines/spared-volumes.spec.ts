// A fault of a node's disk warns of the writable volumes that are not on that disk.
import { ObjectIndex } from '../../../../lab/engine/objects.ts';
import { sparedVolumeWarnings } from '../../../../lab/machines/scenario/spared-volumes.ts';
import { PROVISIONED_BY } from '../../../../schemas/volume/local-path.ts';

test('only writable host paths on the given nodes are named', () => {
  const objects = new ObjectIndex();
  const add = (
    kind: string,
    name: string,
    spec: Record<string, unknown>,
    more: object = { namespace: 'shop' },
  ) =>
    objects.set({ key: kind + name, object: { apiVersion: 'v1', kind, metadata: { name, ...more }, spec } });
  const hostPath = { path: '/data' };
  const claims = ['static', 'provisioned'];
  add('PersistentVolume', 'static', { hostPath }, {});
  add('PersistentVolume', 'provisioned', { hostPath }, { annotations: { [PROVISIONED_BY]: 'local' } });
  for (const name of claims) add('PersistentVolumeClaim', name, { volumeName: name });
  const volumes = [
    { name: 'direct', hostPath },
    { name: 'tools', hostPath },
    { name: 'scratch', emptyDir: {} },
    ...claims.map((name) => ({ name, persistentVolumeClaim: { claimName: name } })),
  ];
  const volumeMounts = volumes.map(({ name }) => ({ name, readOnly: name === 'tools' }));
  add('Pod', 'db', { nodeName: 'n1', volumes, containers: [{ volumeMounts }] });
  expect(sparedVolumeWarnings(['n1'], objects)).toEqual(
    ['direct', 'static'].map((name) => expect.stringContaining(`volume ${name} of Pod shop/db`)),
  );
  expect(sparedVolumeWarnings(['n2'], objects)).toEqual([]);
});

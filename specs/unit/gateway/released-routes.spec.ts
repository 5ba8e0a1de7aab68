// Routes that Kubernetes lacks, but that an earlier release served.
import { startSpecGateway } from '../../support/gateway.ts';

const API = '/apis/snapshot.storage.k8s.io/v1';

test('the status of a VolumeSnapshotClass can be read, but not written', async () => {
  const api = await startSpecGateway();
  try {
    const body = { metadata: { name: 'a' }, driver: 'example.dev', deletionPolicy: 'Delete' };
    const created = await api.request('POST', `${API}/volumesnapshotclasses`, { body });
    const path = `${API}/volumesnapshotclasses/a/status`;
    expect(await api.request('GET', path)).toMatchObject({ status: 200, value: created.value });
    expect((await api.request('PUT', path, { body })).status).toBe(404);
    expect((await api.request('GET', API)).value.resources).toContainEqual(
      expect.objectContaining({ name: 'volumesnapshotclasses/status', verbs: ['get'] }),
    );
  } finally {
    await api.close();
  }
});

// The volumes of a simulated node after its process has restarted.

import { LOCAL_PATH } from '../../../actors/node/ports/storage.ts';
import { MemoryStorage } from '../../../drivers/storage/memory.ts';
import { MemoryVolumes } from '../../../drivers/volumes/memory.ts';

test('a provisioned volume can be used again, and any other missing path is still an error', async () => {
  const request = {
    name: 'data',
    provisioner: LOCAL_PATH,
    sizeBytes: 1,
    accessModes: ['ReadWriteOnce'],
    parameters: {},
  };
  const { source } = await new MemoryStorage(new MemoryVolumes()).provision(request as never);
  const restarted = new MemoryStorage(new MemoryVolumes(), { recreatesVolumes: true });
  expect(await restarted.expand({ ...request, sizeBytes: 2 } as never)).toMatchObject({ capacityBytes: 2 });
  await expect(restarted.stage({ name: 'data', source } as never)).resolves.toBeUndefined();
  const other = { name: 'other', source: { local: { path: '/mnt/none' } } };
  await expect(restarted.stage(other as never)).rejects.toThrow('does not exist');
});

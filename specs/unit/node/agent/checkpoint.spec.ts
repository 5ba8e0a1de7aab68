// A pod's checkpoint file: updates are serialized, and none recreates the file after it is removed.

import { PodCheckpointFile, readCheckpoints } from '../../../../actors/node/agent/pod/checkpoint.ts';
import { MemoryFiles } from '../../../../drivers/files/memory.ts';
import { aPod } from '../../../support/fake-host.ts';

test('does not write updates after the checkpoint is removed', async () => {
  const files = new MemoryFiles();
  const file = new PodCheckpointFile(files, { pod: aPod('web'), fence: 1, startedAt: 1 });
  await file.change(() => ({ fence: 2 }));
  expect((await readCheckpoints(files)).checkpoints).toMatchObject([{ fence: 2 }]);
  const removed = file.remove();
  await Promise.all([removed, file.change(() => ({ fence: 3 })), file.saveHealth('main', health)]);
  expect([await files.list('pods'), file.current.fence]).toEqual([[], 3]);
});

const health = { id: 'c1', started: true, ready: true };

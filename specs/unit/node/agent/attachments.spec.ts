// Mounts and checkpoints of a volume when its PersistentVolume is unreachable or refuses the attachment.

import { AGENT_LIMITS } from '../../../../actors/node/agent/limits.ts';
import { Attachments } from '../../../../actors/node/agent/storage/attachments.ts';
import type { NodeVolume } from '../../../../actors/node/ports/storage.ts';
import { MemoryFiles } from '../../../../drivers/files/memory.ts';
import { MemoryStorage } from '../../../../drivers/storage/memory.ts';
import { MemoryVolumes } from '../../../../drivers/volumes/memory.ts';
import { ManualClock } from '../../../../messaging/memory/manual-clock.ts';
import { silentTrace } from '../../../../messaging/system/index.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { AttachAnswer } from '../../../../schemas/protocols/volume.ts';

const REASON = 'volume is already used by pod(s) default/c';

let files: MemoryFiles;
let volumes: MemoryVolumes;
let machine: MemoryStorage;
let storage: Attachments;
/** The PersistentVolume's reply. Undefined simulates a timeout. */
let reply: AttachAnswer | undefined;
/** The attach requests that the PersistentVolume received. */
let attachRequests: object[];

beforeEach(async () => {
  files = new MemoryFiles();
  volumes = new MemoryVolumes();
  machine = new MemoryStorage(volumes);
  reply = { granted: true };
  attachRequests = [];
  storage = new Attachments({
    node: 'n1',
    clock: new ManualClock(),
    trace: silentTrace,
    limits: AGENT_LIMITS,
    signal: new AbortController().signal,
    driver: machine,
    files,
    client: {
      async sendEvent(_id, event) {
        if ((event as { type: string }).type !== 'volume.attach') return {};
        attachRequests.push(event);
        if (!reply) throw new TroupeError('TIMEOUT', 'nobody answers');
        return reply;
      },
    },
  });
  await storage.open();
});

const volume: NodeVolume = {
  name: 'pv',
  source: { hostPath: { path: '/srv/data', type: 'DirectoryOrCreate' } },
  isBlock: false,
  mountOptions: [],
  accessModes: ['ReadWriteOnce'],
};
const attach = (uid: string, isReadOnly = false) =>
  storage.attach({
    pod: { uid, namespace: 'default', name: uid },
    volume,
    path: `claims/${uid}/data`,
    use: { isReadOnly },
  });

test('a pod that waits for a volume leaves no mount or checkpoint after the other pod releases it', async () => {
  await attach('a');
  reply = undefined;
  await expect(attach('b')).rejects.toThrow('nobody answers');
  await storage.release('a');
  reply = { granted: false, reason: REASON };
  await expect(attach('b')).rejects.toThrow(REASON);
  await storage.release('b');
  expect([volumes.tree.mountPoints(), await files.list('storage')]).toEqual([[], []]);
});

test('passes a writable mount path, if there is one, to a volume expansion', async () => {
  const expand = jest.spyOn(machine, 'expand').mockResolvedValue({ done: true, capacityBytes: 2 });
  const request = { name: 'pv', provisioner: 'd', source: volume.source, sizeBytes: 2 };
  await storage.expand(request);
  await attach('reader', true);
  await storage.expand(request);
  await attach('writer');
  await storage.expand(request);
  expect(expand.mock.calls).toEqual(
    [undefined, undefined, 'claims/writer/data'].map((path) => [request, path]),
  );
});

test('detaches a volume from lost machines before staging it, and reports that to the PersistentVolume', async () => {
  reply = { granted: true, lostMachines: ['i-9'] };
  jest.spyOn(machine, 'nameFor').mockReturnValue('i-1');
  const takeFrom = jest.spyOn(machine, 'takeFrom').mockRejectedValueOnce(new Error('not now'));
  const stage = jest.spyOn(machine, 'stage');
  await expect(attach('a')).rejects.toThrow('not now');
  expect(stage).not.toHaveBeenCalled();
  await attach('a');
  expect(takeFrom.mock.calls).toEqual([
    [['i-9'], volume],
    [['i-9'], volume],
  ]);
  const expected = {
    type: 'volume.attach',
    node: 'n1',
    pod: { uid: 'a', namespace: 'default', name: 'a' },
    isReadOnly: false,
    machine: 'i-1',
  };
  expect(attachRequests).toEqual([expected, expected, { ...expected, takenFrom: ['i-9'] }]);
});

// Kills the agent after each step of a volume's setup and teardown. The next agent must find the data, and no mount,
// loop device or file may leak. Covers the node's own loop volumes and a real CSI driver that keeps running. Needs root
// for the mounts and loop devices.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFile, mkdir, mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LOOP } from '../../actors/node/ports/storage.ts';
import { removeVolumes } from '../../drivers/volumes/real.ts';
import { mountsBelow } from '../../messaging/system/mounts.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { relayDriver } from '../support/csi-relay.ts';
import { until } from '../support/real-cluster.ts';
import { attachment, NAME, provisionTestVolume, storageParts } from '../support/storage-process.ts';

const HOOK = join(import.meta.dirname, '../support/typescript-hook.cjs');
const SCRIPT = join(import.meta.dirname, '../support/storage-process.ts');

const EXAMPLE = join(import.meta.dirname, '../../examples/csi-loop/driver.ts');

const DRIVER = 'csi-loop.troupe.dev';

const DELETED = 'DeleteVolume';

/** The steps for a volume, in order. `written` is the pod's write, between setup and teardown. */
const STEPS: Readonly<Record<string, readonly string[]>> = {
  [LOOP]: [
    ...['mkfs.ext4', 'fallocate', 'write', 'volume.attach', 'write'],
    ...['losetup', 'e2fsck', 'mount', 'mount'],
    'written',
    ...['umount', 'umount', 'write', 'volume.detach', 'remove'],
  ],
  [DRIVER]: [
    ...['CreateVolume', 'write', 'volume.attach', 'write'],
    ...['ControllerPublishVolume', 'NodeStageVolume', 'NodePublishVolume'],
    'written',
    ...['NodeUnpublishVolume', 'NodeUnstageVolume', 'ControllerUnpublishVolume'],
    ...['write', 'volume.detach', 'remove', DELETED],
  ],
};

let root: string;
let agent: ChildProcess | undefined;
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'troupe-kills-'));
});
afterEach(async () => {
  await removeVolumes(join(root, 'volumes'));
  await rm(root, { recursive: true });
});

/** Resolves to the signal that terminated the agent. */
async function runUntil(step: number, provisioner: string): Promise<string | null> {
  const args = [HOOK, SCRIPT, 'run', root, String(step), provisioner];
  agent = spawn(process.execPath, args, { stdio: 'inherit' });
  const [, signal] = await once(agent, 'exit');
  agent = undefined;
  return signal;
}

async function stepsTaken(): Promise<string[]> {
  return (await readFile(join(root, 'steps'), 'utf8').catch(() => '')).split('\n').filter(Boolean);
}

/** The volume's remaining mounts and loop devices. */
async function leakedResources(): Promise<string[]> {
  const mounts = (await mountsBelow(root)).filter((point) => /\/(claims|staged)\//.test(point));
  const { stdout } = await runProgram('losetup', ['--noheadings', '--output', 'BACK-FILE']);
  return [...mounts, ...stdout.split('\n').filter((line) => line.includes(root))];
}

async function expectRecoveryAfter(count: number, provisioner: string): Promise<void> {
  const all = STEPS[provisioner]!;
  expect(await runUntil(count, provisioner)).toBe('SIGKILL');
  const steps = await stepsTaken();
  expect(steps).toEqual(all.slice(0, count));

  const parts = await storageParts(root);
  const { storage, machine, volumes, files } = parts;
  const volume = await provisionTestVolume(parts, provisioner);
  const read = (pod: string) =>
    readFile(join(volumes.absolute(`claims/${pod}/data`), 'file'), 'utf8').catch(() => undefined);
  const wasWritten = steps.includes('written');
  const isKept = wasWritten && !steps.includes(DELETED);
  // The agent was killed either before the pod ran or before the pod's volume was released.
  if (!wasWritten) await storage.attach(attachment('first', volume));
  await storage.release('first');
  await storage.attach(attachment('second', volume));
  expect(await read('second')).toBe(isKept ? 'kept' : undefined);
  await storage.release('second');
  expect([await leakedResources(), await files.list('storage')]).toEqual([[], []]);
  await machine.unprovision({ name: NAME, provisioner, source: volume.source });
  machine.close();
}

const numbered = (provisioner: string) =>
  STEPS[provisioner]!.map((step, index) => [index + 1, step] as const);

test.each(numbered(LOOP))('recovers when the agent is killed after step %i, %s', async (count) => {
  await expectRecoveryAfter(count, LOOP);
  expect(await readdir(join(root, 'persistent/loop'))).toEqual([]);
});

describe('with a CSI driver', () => {
  let driverRoot: string;
  let driver: ChildProcess;

  beforeAll(async () => {
    driverRoot = await mkdtemp(join(tmpdir(), 'troupe-kills-csi-'));
    const [data, registry] = [join(driverRoot, 'data'), join(driverRoot, 'registry')];
    await mkdir(registry);
    const args = [HOOK, EXAMPLE, '--data', data, '--registry', registry, '--node', 'n1'];
    driver = spawn(process.execPath, args, { stdio: 'inherit' });
    // The driver registers last, once it is ready to serve.
    await until('the driver registers', async () => (await readdir(registry)).length > 0 || undefined);
  });
  afterAll(async () => {
    driver.kill();
    await once(driver, 'exit');
    await rm(driverRoot, { recursive: true });
  });

  /** Kills the agent after the driver has completed the step with this number, before the agent gets the reply. */
  async function relayUntil(last: number): Promise<() => void> {
    const registry = join(root, 'registry');
    await mkdir(registry);
    return relayDriver({
      name: DRIVER,
      driver: join(driverRoot, 'data/csi.sock'),
      registry,
      async onDone(call) {
        if (!agent || !STEPS[DRIVER]!.includes(call)) return;
        await appendFile(join(root, 'steps'), `${call}\n`);
        if ((await stepsTaken()).length === last) agent.kill('SIGKILL');
      },
    });
  }

  test.each(numbered(DRIVER))('recovers when the agent is killed after step %i, %s', async (count) => {
    const stopRelay = await relayUntil(count);
    try {
      await expectRecoveryAfter(count, DRIVER);
      expect(await readdir(join(driverRoot, 'data'))).toEqual(['csi.sock']);
    } finally {
      stopRelay();
    }
  });
});

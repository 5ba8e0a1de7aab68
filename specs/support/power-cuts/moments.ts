// The moments at which a running cluster loses power. Each starts some work, cuts the power during it, and checks its
// result afterwards. Work that was not acknowledged is repeated, as a user would, and followed by a second cut.
// A stop and an upgrade take the place of a cut, and must promise as much.
import { existsSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { namesIn } from '../../../daemon/state/state-files.ts';
import type { StartedLab } from '../../../lab/index.ts';
import { registryUrl } from '../../../lab/machines/plan.ts';
import { openArchives, pushArchive } from '../../../lab/registry/archives.ts';
import type { Image } from '../../../lab/registry/image.ts';
import type { Random } from '../../../messaging/ports.ts';
import { systemClock } from '../../../messaging/system/index.ts';
import { until } from '../real-cluster.ts';
import { checkLayers, LAYERS, writeLayeredImage } from './images.ts';
import { type Interruptible, type Members, startUntilChanges, type Work } from './members.ts';
import { claim, eventually, RECOVERY_MS, type Workload } from './workload.ts';

const SNAPSHOTS = 'node/containerd/root/io.containerd.snapshotter.v1.overlayfs/snapshots';
const MAX_DELAY_MS = 2_000;
const DISK_FAULT_MS = 5_000;

export interface Scene {
  readonly lab: StartedLab;
  readonly members: Members;
  readonly workload: Workload;
  readonly random: Random;
  readonly busybox: Image;
  /** The folder that Jobs have at /outside. */
  readonly work: string;
  /** A name for the objects and files of this cut. */
  readonly id: string;
  /** The member that does the work. It is among those that lose power. */
  readonly node: string;
  /** Cuts the power, runs `whileOff`, and resolves when the cluster has recovered, by default without a pull. */
  cut(point: string, whileOff?: () => Promise<void>, imagePullPolicy?: string): Promise<void>;
  /** Runs `stop` and `up` on the member, and resolves when the cluster has recovered. */
  restart(point: string, keepsContainers: boolean): Promise<void>;
}

/** When this resolves, a cut has followed the acknowledgement of the work, so only what it has synced is left. */
async function cutDuring(
  { cut }: Scene,
  { reached, outcome }: Interruptible,
  repeat: () => Promise<unknown>,
) {
  await cut(await reached);
  if (await outcome) return;
  await repeat();
  await cut('after its repetition');
}

/** Creates a Job, and waits for a point among the stages of its pod's start and end. Resolves to that point. */
async function anyPoint({ workload, random, id, node }: Scene): Promise<string> {
  await workload.startJob(`${id}-short`, node, 'true');
  if (random.below(2) === 0) {
    await workload.untilStarted(`${id}-short`);
    return 'when a Job has started';
  }
  const delayMs = random.below(MAX_DELAY_MS);
  await systemClock().sleep(delayMs);
  return `${delayMs} ms after a Job was created`;
}

/** Deletes containerd's data while the machine is off, which is the remedy for a torn database. */
async function lostDatabase(scene: Scene): Promise<void> {
  async function remove(): Promise<void> {
    // The root is a link to another disk.
    const root = scene.members.path(scene.node, 'node/containerd/root');
    expect(namesIn(root)).toContain('io.containerd.metadata.v1.bolt');
    for (const path of [...namesIn(root).map((name) => join(root, name)), join(dirname(root), 'state')])
      rmSync(path, { recursive: true });
  }
  await scene.cut(await anyPoint(scene), remove, 'IfNotPresent');
}

async function newImage({ busybox, work, id, members, node, random }: Scene) {
  const [image, file] = [`${id}:1`, join(work, `${id}.tar`)];
  const script = checkLayers(await writeLayeredImage(busybox, image, file));
  const count = 2 + random.below(LAYERS + 2);
  const start = (work: Work) => startUntilChanges([members.path(node, SNAPSHOTS)], count, work);
  return { image, file, script, start, [Symbol.dispose]: () => rmSync(file) };
}

async function imageImport(scene: Scene): Promise<void> {
  const { members, workload, id, node } = scene;
  using built = await newImage(scene);
  const run = () => members.run(node, ['image', 'import', built.file, '--node', node]);
  await cutDuring(scene, built.start(run), run);
  await workload.runJob(`${id}-check`, node, built.script, { image: built.image, imagePullPolicy: 'Never' });
}

async function imagePull(scene: Scene): Promise<void> {
  const { members, workload, id, node } = scene;
  using built = await newImage(scene);
  const { image, file, script } = built;
  await pushArchive(registryUrl(members.plan), (await openArchives([file]))[0]!);
  const { reached } = built.start(async (isReached) => {
    await workload.startJob(`${id}-pull`, node, 'true', { image });
    await until(
      'the Job starts',
      () => isReached() || workload.hasStarted(`${id}-pull`) || undefined,
      RECOVERY_MS,
    );
  });
  await scene.cut(await reached);
  await workload.runJob(`${id}-pulled`, node, 'true', { image });
  await scene.cut('after its end');
  await workload.runJob(`${id}-check`, node, script, { image, imagePullPolicy: 'Never' });
}

async function newVolume({ workload, members, random, work, id, node, cut }: Scene): Promise<void> {
  const volumes = members.path(node, 'node/persistent');
  const isSynced = () => existsSync(join(work, `${id}.synced`));
  const script = `echo kept >/data/file; sync /data/file /data; touch /outside/${id}.synced; sleep 1`;
  const { reached } = startUntilChanges(
    [volumes, ...namesIn(volumes).map((name) => join(volumes, name))],
    1 + random.below(2),
    async (isReached) => {
      await workload.create(claim(id));
      await workload.startJob(`${id}-write`, node, script, { claimName: id });
      await until('the Job has synced its file', () => isReached() || isSynced() || undefined, RECOVERY_MS);
    },
  );
  await cut(await reached);
  // The first Job may have been cut before its start, and then runs after the boot.
  await workload.outcomeOf(`${id}-write`);
  const write = `[ -e /outside/${id}.synced ] || { ${script}; }`;
  await workload.runJob(`${id}-rewrite`, node, write, { claimName: id });
  await cut('after its end');
  await workload.runJob(`${id}-check`, node, 'grep kept /data/file; touch /data/other', { claimName: id });
}

/** A backup is whole or absent, and it is there if the command has succeeded. */
async function backup(scene: Scene): Promise<void> {
  const { members, random, id, node } = scene;
  const file = members.path(node, `${id}.backup`);
  const run = () => members.run(node, ['backup', file, '--keys']);
  const started = startUntilChanges([members.path(node)], 1 + random.below(3), run);
  await cutDuring(scene, started, async () => existsSync(file) || run());
  await members.run(node, ['backup', 'verify', file]);
  rmSync(file);
}

/** The lab's own credentials depend on the first keys of NATS, so those are rotated once and never retired. */
const rotatedLabs = new WeakSet<StartedLab>();

async function keyRotation(scene: Scene): Promise<void> {
  const { lab, members } = scene;
  const keys = rotatedLabs.has(lab) ? ['service-account', 'api-ca'] : ['all'];
  if (rotatedLabs.has(lab)) await members.run(scene.node, ['keys', 'retire', ...keys, '--force']);
  rotatedLabs.add(lab);
  await rotate(scene, keys);
  const listed: { keys: { name: string; state: string }[] } = JSON.parse(
    await eventually('the keys are listed', () => members.run(scene.node, ['keys', 'list', '-o', 'json'])),
  );
  const rotated = listed.keys.filter(({ name }) => keys[0] === 'all' || keys.includes(name));
  expect(rotated.map(({ state }) => state)).toEqual(
    Array(keys[0] === 'all' ? 4 : 2).fill('previous-trusted'),
  );
}

const IS_ROTATED = 'the store already uses the key in';

async function storeKeyRotation(scene: Scene): Promise<void> {
  const args = ['encryption', ...scene.members.newStoreKey()];
  await rotate(scene, args);
  await expect(scene.members.run(scene.node, ['keys', 'rotate', ...args])).rejects.toThrow(IS_ROTATED);
}

async function rotate(scene: Scene, args: readonly string[]): Promise<void> {
  const { members, random, node } = scene;
  const run = () => members.run(node, ['keys', 'rotate', ...args]);
  const folders = [members.path(node), members.path(node, 'nats')];
  await cutDuring(scene, startUntilChanges(folders, 1 + random.below(10), run), () =>
    run().catch((error: Error) => {
      // The boot has finished the rotation.
      if (!error.message.includes(`${IS_ROTATED} ${args.at(-1)}`)) throw error;
    }),
  );
}

/** The fault ends while the machine is off, or the cluster must recover from it before the cut. */
async function diskFault({ lab, workload, random, id, node, cut }: Scene, type: 'disk-full' | 'disk-stall') {
  await workload.startJob(`${id}-short`, node, 'true');
  const fault = await lab.inject({ type, target: node });
  await systemClock().sleep(DISK_FAULT_MS + random.below(DISK_FAULT_MS));
  if (random.below(2) === 0) return cut('during the fault', () => fault.heal());
  await fault.heal();
  await workload.untilWritten();
  await cut('after the fault');
}

export const MOMENTS: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  random: async (scene) => scene.cut(await anyPoint(scene)),
  stop: async (scene) => scene.restart(await anyPoint(scene), false),
  upgrade: async (scene) => scene.restart(await anyPoint(scene), true),
  database: lostDatabase,
  import: imageImport,
  pull: imagePull,
  volume: newVolume,
  backup,
  keys: keyRotation,
  encryption: storeKeyRotation,
  full: (scene) => diskFault(scene, 'disk-full'),
  stall: (scene) => diskFault(scene, 'disk-stall'),
};

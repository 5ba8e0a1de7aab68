// Unpublishes and unstages all persistent volumes of a removed node, using the agent's checkpoints. Their data is kept.
// A step that fails or hangs is logged and does not block other volumes.
import type { Clock } from '../../../../messaging/ports.ts';
import type { Files } from '../../ports/computer.ts';
import type { Storage } from '../../ports/storage.ts';
import { readVolumeCheckpoints, writeVolumeCheckpoint } from './checkpoint.ts';
import { VolumeOperations } from './operations.ts';

export interface VolumeTeardownOptions {
  readonly files: Files;
  readonly driver: Storage;
  readonly clock: Clock;
  readonly withinMs: number;
  readonly log?: (line: string) => void;
}

export async function tearDownVolumes({
  files,
  driver,
  clock,
  withinMs,
  log,
}: VolumeTeardownOptions): Promise<void> {
  const { checkpoints } = await readVolumeCheckpoints(files);
  const steps = new VolumeOperations(clock, withinMs);
  const tearDown = async ({ volume, uses }: (typeof checkpoints)[number]) => {
    const { name } = volume;
    for (const { path } of uses) {
      await steps.runStep(name, 'unpublishing', () => driver.unpublish(volume, path));
    }
    await steps.runStep(name, 'unstaging', () => driver.unstage(volume));
    await writeVolumeCheckpoint(files, { volume, uses: [] });
  };
  const outcomes = await Promise.allSettled(checkpoints.map(tearDown));
  for (const outcome of outcomes) {
    if (outcome.status === 'rejected') log?.(`failed to unmount a volume cleanly: ${outcome.reason}`);
  }
}

// Unpublishes and unstages all persistent volumes of a removed node, using the agent's checkpoints. Their data is kept.
// A step that fails or hangs is logged and does not block other volumes.
import type { Clock } from '../../../../messaging/ports.ts';
import type { Files } from '../../ports/machine.ts';
import type { Storage } from '../../ports/storage.ts';
import { readKeptVolumes, writeKeptVolume } from './kept.ts';
import { Steps } from './steps.ts';

export interface TakeOffOptions {
  readonly files: Files;
  readonly machine: Storage;
  readonly clock: Clock;
  readonly withinMs: number;
  readonly log?: (line: string) => void;
}

export async function takeOffVolumes({
  files,
  machine,
  clock,
  withinMs,
  log,
}: TakeOffOptions): Promise<void> {
  const { kept } = await readKeptVolumes(files);
  const steps = new Steps(clock, withinMs);
  const takeOff = async ({ volume, uses }: (typeof kept)[number]) => {
    const { name } = volume;
    for (const { path } of uses) {
      await steps.take(name, 'unpublishing', () => machine.unpublish(volume, path));
    }
    await steps.take(name, 'unstaging', () => machine.unstage(volume));
    await writeKeptVolume(files, { volume, uses: [] });
  };
  const outcomes = await Promise.allSettled(kept.map(takeOff));
  for (const outcome of outcomes) {
    if (outcome.status === 'rejected') log?.(`failed to unmount a volume cleanly: ${outcome.reason}`);
  }
}

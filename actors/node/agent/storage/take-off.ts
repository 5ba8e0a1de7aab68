// Takes every persistent volume off a machine whose agent is gone for good, from what the agent has written down.
// What the volumes hold stays. A step that fails or hangs is told, and does not keep the others.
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

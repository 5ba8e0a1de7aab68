// Periodically measures one pod's emptyDirs and reports one that exceeds its size limit, since nothing blocks the
// writes themselves. The caller evicts the pod. Memory-backed volumes are limited by their mount.
import { backgroundOf } from '../../../../messaging/background-clock.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { Volume } from '../../../../schemas/pod/volume.ts';
import { bytesOf } from '../../../../schemas/quantity.ts';
import type { NodeScope } from '../scope.ts';
import { mountedVolumes } from './sources.ts';

export interface VolumeUsage {
  readonly name: string;
  readonly usedBytes: number;
}

export interface SizeWatch {
  readonly node: Pick<NodeScope, 'clock' | 'limits' | 'trace'>;
  /** Aborted when the agent detaches from the pod. It is created on first use. */
  readonly signal: () => AbortSignal;
  readonly isStopped: () => boolean;
  readonly usage: () => Promise<readonly VolumeUsage[]>;
  readonly onExceeded: (message: string) => void;
}

/** Measures every `volumeCheckMs` until the pod terminates or a volume exceeds its limit. Never rejects. */
export async function watchSizes(pod: Pod, watch: SizeWatch): Promise<void> {
  const { node, signal, isStopped: isOver, usage, onExceeded } = watch;
  const limited = mountedVolumes(pod).filter(isLimited);
  // Not retry(): it is a periodic check, with the same interval after a failure.
  while (limited.length > 0 && !isOver()) {
    await backgroundOf(node.clock).sleep(node.limits.volumeCheckMs, signal());
    if (isOver() || signal().aborted) return;
    try {
      const exceeded = exceededLimitMessage(limited, await usage());
      if (exceeded === undefined || isOver()) continue;
      onExceeded(exceeded);
      return;
    } catch (error) {
      const fields = { pod: pod.metadata.uid, error: String(error) };
      if (!isOver()) node.trace.log('warn', 'failed to measure volume usage', fields);
    }
  }
}

function exceededLimitMessage(limited: readonly Volume[], usage: readonly VolumeUsage[]): string | undefined {
  const full = limited.find(({ name, emptyDir }) => {
    const used = usage.find((one) => one.name === name)?.usedBytes ?? 0;
    return used > bytesOf(emptyDir!.sizeLimit!);
  });
  return full && `Usage of EmptyDir volume "${full.name}" exceeds the limit "${full.emptyDir!.sizeLimit}".`;
}

function isLimited({ emptyDir }: Volume): boolean {
  return emptyDir?.sizeLimit !== undefined && emptyDir.medium !== 'Memory' && bytesOf(emptyDir.sizeLimit) > 0;
}

// A container's termination message: the file that it wrote, or the tail of its log. Limits and precedence follow
// Kubernetes. The files are located from the runtime's labels alone.
import type { Container } from '../../../../schemas/pod/container.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { ContainerStatus, Mount } from '../../ports/runtime.ts';
import type { Volumes } from '../../ports/volumes.ts';
import { logPathOf } from '../container/config.ts';
import { LogFormatter } from '../logs/log-lines.ts';
import { isUid } from '../pod/checkpoint.ts';
import { logFolderOf } from '../pod/sandbox.ts';
import { ANNOTATION, LABEL, type NodeScope } from '../scope.ts';
import { podFolder } from './sources.ts';

const MAX_BYTES = 4_096;
const MAX_LOG_BYTES = 2_048;
const MAX_LOG_LINES = 80;
/** Leaves room for each log line's prefix. */
const LOG_WINDOW_BYTES = 16 * 1_024;
const DEFAULT_PATH = '/dev/termination-log';
/** Writable by any user that the container runs as. */
const FILE_MODE = 0o666;
const FALL_BACK = 'FallbackToLogsOnError';

interface Run {
  readonly uid: string;
  readonly container: string;
  readonly attempt: number;
}

const folderOf = ({ uid, container }: Omit<Run, 'attempt'>) => `${podFolder(uid)}/ends/${container}`;
const fileOf = (run: Run) => `${folderOf(run)}/${run.attempt}`;

/** Creates the message file of a run, and removes the one from two runs earlier. */
export async function mountTerminationLog(volumes: Volumes, container: Container, run: Run): Promise<Mount> {
  await volumes.writeFile(fileOf(run), new Uint8Array(0), FILE_MODE);
  if (run.attempt > 1) await volumes.remove(fileOf({ ...run, attempt: run.attempt - 2 }));
  return {
    containerPath: container.terminationMessagePath || DEFAULT_PATH,
    hostPath: volumes.absolute(fileOf(run)),
  };
}

/** The runtime's message followed by the container's. Only the runtime's while the container is running. */
export async function readTerminationMessage(
  node: Pick<NodeScope, 'files' | 'volumes' | 'trace'>,
  status: ContainerStatus,
): Promise<string> {
  const { labels, name, attempt, message } = status;
  const uid = labels[LABEL.podUid];
  if (status.state !== 'exited' || !isUid(uid)) return message;
  try {
    const written = await node.volumes.readTail(fileOf({ uid, container: name, attempt }), MAX_BYTES);
    const mayFallBack = status.annotations[ANNOTATION.messagePolicy] === FALL_BACK && status.exitCode !== 0;
    const text = decode(written) || (mayFallBack ? await readLogTail(node, status) : '');
    return [message, text].filter(Boolean).join(': ');
  } catch (error) {
    node.trace.log('warn', 'a termination message cannot be read', { uid, name, error: String(error) });
    return message;
  }
}

async function readLogTail({ files }: Pick<NodeScope, 'files'>, status: ContainerStatus): Promise<string> {
  const { labels, name, attempt } = status;
  const metadata = {
    name: labels[LABEL.podName],
    namespace: labels[LABEL.podNamespace],
    uid: labels[LABEL.podUid],
  };
  const path = `${logFolderOf({ metadata } as Pod)}/${logPathOf(name, attempt)}`;
  const sizeBytes = (await files.sizeBytes(path)) ?? 0;
  const offset = Math.max(0, sizeBytes - LOG_WINDOW_BYTES);
  // The first line may be cut off. It is then malformed and skipped.
  const shown = new LogFormatter({ timestamps: false }).render(
    await files.readRange(path, offset, LOG_WINDOW_BYTES),
  );
  const text = decode(shown.subarray(Math.max(0, shown.length - MAX_LOG_BYTES)));
  return text
    .split('\n')
    .slice(-MAX_LOG_LINES - 1)
    .join('\n');
}

function decode(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes);
}

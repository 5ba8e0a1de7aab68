// Prints the log of one container, which may be that of a deleted pod.
import type { Client } from '../../client/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { KeptTarget } from '../../schemas/protocols/kept-logs.ts';
import type { Session } from '../session.ts';
import type { LogReadOptions, LogsFlags } from './options.ts';
import { LinePrefixer, prefixOf } from './prefix.ts';

export interface LogSource {
  /** The pod's name. */
  readonly name: string;
  readonly container: string;
  /** Where the log is once the pod is deleted. Undefined for a pod without a node. */
  readonly kept?: KeptTarget;
  readonly isDeleted?: boolean;
  /** It is printed on stderr before the log. */
  readonly notice?: string;
}

export async function printLog(
  session: Session,
  client: Client,
  { name, container, kept, isDeleted, notice }: LogSource,
  logOptions: LogReadOptions,
  flags: LogsFlags,
): Promise<void> {
  const { io, namespace } = session;
  const prefix = flags.prefix ? new LinePrefixer(prefixOf(name, container)) : undefined;
  let isOpen = false;
  const onOpen = () => {
    isOpen = true;
  };
  const copy = async (target?: KeptTarget) => {
    const options = { ...logOptions, container, kept: target, onOpen, signal: io.signal };
    for await (const bytes of client.logs(`${namespace}/${name}`, options)) {
      io.stdout.write(prefix ? prefix.prefixLines(bytes) : bytes);
      await io.stdout.drained();
    }
  };
  // The pod has left its node since it was read, or only a finalizer keeps it.
  const copyKept = (error: unknown) => {
    if (!kept || isOpen || !hasCode(error, 'NOT_FOUND')) throw error;
    return copy(kept).catch((again) => Promise.reject(isOpen ? again : error));
  };
  if (notice) session.warn(notice);
  try {
    await (isDeleted ? copy(kept) : copy().catch(copyKept));
  } catch (error) {
    if (!flags.ignoreErrors) throw error;
    session.warn(`error: ${(error as Error).message}`);
  } finally {
    if (prefix) io.stdout.write(prefix.end());
  }
}

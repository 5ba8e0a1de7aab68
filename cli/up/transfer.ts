// Shows the progress and the warnings of a backup or restore.
import type { Transfer } from '../../daemon/store/saved-stream.ts';
import type { Session } from '../session.ts';
import { Progress } from './progress.ts';

/** Warnings are printed at the end, so that they do not break the line of progress. */
export async function withTransfer<T>(
  session: Session,
  text: string,
  work: (transfer: Transfer) => Promise<T>,
): Promise<T> {
  const { io, clock } = session;
  const step = new Progress(io.stderr, clock).step(text);
  const warnings = new Set<string>();
  try {
    return await work({ clock, signal: io.signal, step, warn: (warning) => warnings.add(warning) });
  } finally {
    step.done();
    for (const warning of warnings) session.warn(`WARNING: ${warning}`);
  }
}

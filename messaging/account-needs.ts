// Reports at the start of a process which limits of its NATS account are too low. It refuses nothing itself, since a
// process that uses little can run below them.
import { TroupeError } from '../schemas/errors.ts';
import { isStoreFull } from './buckets.ts';
import type { AccountNeeds } from './jetstream.ts';
import type { World } from './ports.ts';

/** Warns of each limit that is too low. If `start` fails, its error names them too. */
export async function withinAccount<T>(
  { store, trace }: Pick<World, 'store' | 'trace'>,
  needs: AccountNeeds,
  start: () => Promise<T>,
): Promise<T> {
  const check = async (checked: AccountNeeds) =>
    ((await store.jetStream?.shortfalls?.(checked)) ?? []).map(({ found, fix }) => `${found}: ${fix}`);
  // A user may be allowed to create its streams but not to read them, so they are counted only after a failure.
  const warnings = await check({ ...needs, streams: undefined });
  for (const text of warnings) trace.log('warn', text);
  try {
    return await start();
  } catch (cause) {
    if (!(cause instanceof TroupeError)) throw cause;
    const withStreams = needs.streams ? await check(needs) : [];
    const texts = withStreams.length > 0 ? withStreams : warnings;
    if (texts.length === 0) throw cause;
    // A full store advises deleting objects, which does not help in an account that is too small for an empty one.
    const lines = isStoreFull(cause) ? [...texts, cause.message] : [cause.message, ...texts];
    throw new TroupeError(cause.code, lines.join('\n'), {
      cause,
      details: cause.details,
    });
  }
}

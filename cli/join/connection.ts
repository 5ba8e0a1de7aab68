// Reads the connection options of `troupe node` and `troupe node join`.
import { type Context, explicitContext } from '../../daemon/context.ts';
import { givenConnectionFlag } from '../connection-flags.ts';
import { UsageError } from '../errors.ts';
import type { Session } from '../session.ts';

/**
 * Returns undefined if no server is named. TROUPE_SERVER is often set for other commands, so it applies only to a node
 * that has neither a join token nor a context file. Errors: a UsageError; `SETUP` for an invalid option.
 */
export async function givenNodeConnection(
  { globals, io }: Session,
  cluster: string,
  hasContext: boolean,
): Promise<Context | undefined> {
  const env = hasContext ? { ...io.env, TROUPE_SERVER: undefined } : io.env;
  const given = await explicitContext({ ...globals, cluster }, env);
  const flag = globals.user === undefined ? givenConnectionFlag(globals) : '--user';
  if (flag && !given) throw new UsageError(`${flag} requires --server or --context`, 'node');
  return given;
}

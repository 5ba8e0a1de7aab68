// Validates paths for the Files port. A path must be relative and consist of plain names, so that it cannot escape the
// root.
import { TroupeError } from '../../schemas/errors.ts';

const PATH = /^[\w-][\w.-]*(?:\/[\w-][\w.-]*)*$/;

/** Returns the path when it stays below the root; throws BAD_REQUEST otherwise. */
export function checkPath(path: string): string {
  if (PATH.test(path)) return path;
  throw new TroupeError('BAD_REQUEST', `${JSON.stringify(path)} is not a path inside the agent's directory`);
}

// Which paths the Files port takes: relative, with plain names between slashes, so that none leads out of the root.
import { TroupeError } from '../../../../schemas/errors.ts';

const PATH = /^[\w-][\w.-]*(?:\/[\w-][\w.-]*)*$/;

/** Returns the path when it stays below the root; throws BAD_REQUEST otherwise. */
export function checkPath(path: string): string {
  if (PATH.test(path)) return path;
  throw new TroupeError('BAD_REQUEST', `${JSON.stringify(path)} is not a path inside the agent's directory`);
}

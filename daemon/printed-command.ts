// The parts of a command that is printed for the user to copy.
import { resolve } from 'node:path';
import { DEFAULT_CLUSTER, defaultStateDirectory } from './context.ts';

export function shellWord(word: string): string {
  return /^[\w./:-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/**
 * Starts with a space, and is empty for the default state directory. Without it, a printed `troupe down` would erase
 * another cluster.
 */
export function directoryFlag(
  directory: string,
  env: Parameters<typeof defaultStateDirectory>[1] = process.env,
): string {
  const usual = defaultStateDirectory(env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER, env);
  return resolve(directory) === resolve(usual) ? '' : ` --directory ${shellWord(resolve(directory))}`;
}

/** For a first `troupe up`. Without a plan, the directory alone would start the default cluster. */
export function clusterFlags(
  cluster: string,
  directory: string,
  env: Parameters<typeof defaultStateDirectory>[1],
): string {
  const name = cluster === (env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER) ? '' : ` --cluster ${cluster}`;
  return name + directoryFlag(directory, { ...env, TROUPE_CLUSTER: cluster });
}

/** Like {@link directoryFlag}, for a command that connects to the running cluster. */
export function contextFlag(directory: string, env: Parameters<typeof defaultStateDirectory>[1]): string {
  return directoryFlag(directory, env) && ` --context-file ${shellWord(resolve(directory, 'context.json'))}`;
}

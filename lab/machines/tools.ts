// Runs ip, bridge, nft and other programs, on the outer system or in one of the lab's network namespaces. A failure
// becomes a `SETUP` error with the program's stderr.
import { runProgram } from '../../messaging/system/programs.ts';
import { TroupeError } from '../../schemas/errors.ts';

const NAMESPACES = '/run/netns';

export function namespacePath(namespace: string): string {
  return `${NAMESPACES}/${namespace}`;
}

/** Runs a program and returns its standard output. Errors: `SETUP`. */
export async function runChecked(program: string, args: readonly string[], input?: string): Promise<string> {
  const { exitCode, stdout, stderr } = await runProgram(program, args, input);
  if (exitCode === 0) return stdout;
  const reason = stderr.trim().split('\n').slice(-3).join(' ') || `exit code ${exitCode}`;
  throw new TroupeError('SETUP', `${program} ${args.join(' ')}: ${reason}`);
}

/** Like {@link runChecked}, in a network namespace. */
export function runInNamespace(
  namespace: string,
  program: string,
  args: readonly string[],
  input?: string,
): Promise<string> {
  return runChecked('nsenter', [`--net=${namespacePath(namespace)}`, '--', program, ...args], input);
}

/** Runs a batch of ip(8) commands in a network namespace, or on the outer system if it is undefined. */
export async function ipBatch(namespace: string | undefined, lines: readonly string[]): Promise<void> {
  const where = namespace === undefined ? [] : ['-n', namespace];
  await runChecked('ip', [...where, '-batch', '-'], `${lines.join('\n')}\n`);
}

/** The names of all network namespaces on the system. */
export async function listNetworkNamespaces(): Promise<string[]> {
  const text = await runChecked('ip', ['netns', 'list']);
  return text
    .split('\n')
    .map((line) => line.split(' ')[0]!)
    .filter((name) => name !== '');
}

export async function linksIn(namespace: string): Promise<string[]> {
  const links = JSON.parse((await runChecked('ip', ['-n', namespace, '-j', 'link', 'show'])) || '[]') as {
    ifname?: string;
  }[];
  return links.flatMap(({ ifname }) => (ifname === undefined ? [] : [ifname]));
}

/** Like `Promise.all`, but it rejects only after all have settled, so that no work overlaps the caller's clean-up. */
export async function allFinished(work: readonly Promise<unknown>[]): Promise<void> {
  await Promise.allSettled(work);
  await Promise.all(work);
}

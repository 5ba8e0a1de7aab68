// Localhost seccomp profiles: JSON files in the `seccomp` folder of the agent's private directory. Checks that a
// profile exists and is readable before the container is created. The runtime then reads the file itself.
import { hasCode } from '../../../../schemas/errors.ts';
import type { Container } from '../../../../schemas/pod/container.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { Files } from '../../ports/computer.ts';
import { seccompPath } from '../pod/sandbox.ts';

/** Throws an error that names the profile if the container's profile cannot be used. */
export async function checkSeccompProfile(files: Files, pod: Pod, container: Container): Promise<void> {
  const profile = container.securityContext?.seccompProfile ?? pod.spec?.securityContext?.seccompProfile;
  if (profile?.type !== 'Localhost' || container.securityContext?.privileged) return;
  const name = profile.localhostProfile ?? '';
  const problem = await profileError(files, name);
  if (problem) throw new Error(`cannot load seccomp profile "${name}": ${problem}`);
}

async function profileError(files: Files, name: string): Promise<string | undefined> {
  if (name === '') return 'localhostProfile must be set';
  let content: Uint8Array | undefined;
  try {
    content = await files.read(seccompPath(name));
  } catch (error) {
    if (hasCode(error, 'BAD_REQUEST')) return "the path is outside the node's seccomp profile directory";
    return (error as Error).message;
  }
  if (content === undefined) return `no such file in ${files.absolute(seccompPath(''))}`;
  return isProfile(content) ? undefined : 'it is not a JSON object with a defaultAction';
}

function isProfile(content: Uint8Array): boolean {
  try {
    const value = JSON.parse(new TextDecoder().decode(content)) as { defaultAction?: unknown } | null;
    return typeof value?.defaultAction === 'string';
  } catch {
    return false;
  }
}

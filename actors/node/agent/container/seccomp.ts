// Seccomp profiles of the node: JSON files in the folder `seccomp` of the agent's private directory. Looks before a
// container is made whether its profile is there and can be read; the runtime reads it once more when it makes it.
import { hasCode } from '../../../../schemas/errors.ts';
import type { Container } from '../../../../schemas/pod/container.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { Files } from '../../ports/machine.ts';
import { seccompPath } from '../pod/sandbox.ts';

/** Throws, with the profile's name, when the container asks for a profile that cannot be used. */
export async function checkSeccompProfile(files: Files, pod: Pod, container: Container): Promise<void> {
  const profile = container.securityContext?.seccompProfile ?? pod.spec?.securityContext?.seccompProfile;
  if (profile?.type !== 'Localhost' || container.securityContext?.privileged) return;
  const name = profile.localhostProfile ?? '';
  const problem = await problemOf(files, name);
  if (problem) throw new Error(`cannot load seccomp profile "${name}": ${problem}`);
}

async function problemOf(files: Files, name: string): Promise<string | undefined> {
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

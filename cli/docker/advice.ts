// A command in the container advises as on any machine. These rules change the advice that cannot be followed for a
// cluster in Docker. They also apply to JSON, so they match and add no double quote that is not there.

import { VOLUME_PATH } from './locations.ts';
import type { DockerRecord } from './record.ts';

/** The start of a check's remedy: in a line of `doctor`, in its JSON, and in a warning of a start. */
const REMEDY = '(?<=- fix: |"cure": "|To fix: )';
/** A remedy that is a shell command, up to the prose after it. */
const SHELL_REMEDY = new RegExp(`${REMEDY}(?:ip|nft|ip6?tables[w-]*|find(?= /)|kill|chmod) [^";,]*`, 'g');
const KERNEL_COMMAND = /\bmodprobe [\w -]*?\w(?=$|[",;.])/g;
const FILE_TO_READ = new RegExp(String.raw`\bsee (${VOLUME_PATH}/[\w./-]*\w)`, 'g');

/** `location` is the flag with which a command selects the cluster. */
export function adviceForDocker(text: string, { program, name }: DockerRecord, location: string): string {
  const inContainer = `${program} exec ${name}`;
  const restart = `troupe stop${location}; troupe up --detach${location}`;
  return text
    .replaceAll(
      'run three NATS servers, or add two members: troupe member invite',
      () => `keep a copy with troupe backup FILE${location}; a cluster in Docker has one member`,
    )
    .replace(/; joined machines need "troupe up --listen .*"/, '')
    .replace(
      'for a backup in a repository, pass --repository-config',
      'download a backup from a repository with restic',
    )
    .replace(
      ': see troupe up --encryption-key-file FILE',
      ': see troupe up --encryption-key-file FILE, with a file below a --mount',
    )
    .replace('restart Troupe on that machine', () => restart)
    .replace(
      KERNEL_COMMAND,
      (command) => `${command} on the machine that runs ${program}, and then ${restart}`,
    )
    .replace(SHELL_REMEDY, (commands) => commands.replace(/^|(?<= && )/g, `${inContainer} `))
    .replace(
      FILE_TO_READ,
      (_all, file) => `see ${file} (copy it here with: ${program} cp ${name}:${file} .)`,
    );
}

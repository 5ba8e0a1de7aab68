// Wraps the programs that containerd runs, so that a test can crash it at an exact step of a container's start. The
// file `slow-unpack` delays the next layer that it decompresses.
import { writeFile } from 'node:fs/promises';
import { findProgram } from '../../../messaging/system/processes.ts';

/** After a crash `during` a step, the step goes on while the next containerd loads its containers. */
export type StartStep = `${'before' | 'during' | 'after'}-${'create' | 'start'}`;

export async function wrapPrograms(directory: string): Promise<void> {
  const unpack = `#!/bin/sh\nrm ${directory}/slow-unpack 2>/dev/null && sleep 8\nexec gzip -dc\n`;
  for (const name of ['igzip', 'unpigz']) await writeFile(`${directory}/${name}`, unpack, { mode: 0o755 });
  for (const name of ['crun', 'runc']) {
    const program = await findProgram(name);
    if (program === undefined) continue;
    const script = `#!/bin/sh
for word; do case $word in create|start) verb=$word;; */log.json) bundle=\${word%/*};; esac; done
[ -n "$verb" ] && grep -q CRASH_HERE "$bundle/config.json" || exec ${program} "$@"
crash() { mv ${directory}/$1-$verb ${directory}/crashed 2>/dev/null && kill -KILL $(cat ${directory}/crashed); }
crash before
crash during && sleep 2
${program} "$@" || exit
crash after || true
`;
    await writeFile(`${directory}/${name}`, script, { mode: 0o755 });
  }
}

/** Kills the processes once, at this step of the next container that has the returned environment. */
export async function crashAt(
  directory: string,
  step: StartStep,
  pids: readonly number[],
): Promise<object[]> {
  await writeFile(`${directory}/${step}`, pids.join(' '));
  return [{ name: 'CRASH_HERE', value: '1' }];
}

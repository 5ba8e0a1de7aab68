// The shell of a user of Docker Desktop. It has the Docker command and the published ports of a machine, but no root,
// no route to a container, none of Docker's files, and neither /proc nor /sys.
import { writeFile } from 'node:fs/promises';
import { runProgram } from '../../../messaging/system/programs.ts';
import { shellOf } from '../isolated-machine.ts';
import { DOCKER_TIMEOUT_MS, type DockerMachine } from './machine.ts';

export type Desktop = ReturnType<typeof shellOf>;

/** Scripts run in the user's home directory. */
export async function openDesktop(machine: DockerMachine): Promise<Desktop> {
  const script = `${machine.directory}/desktop.sh`;
  // Without /proc, the dynamic linker cannot find the libraries beside Node.js by itself.
  await writeFile(
    script,
    `for hidden in /var/lib/docker /run/docker /sys /proc; do mount -t tmpfs -o ro,mode=755 none $hidden; done
    cd /home/user
    exec as-user env LD_ORIGIN_PATH="$(dirname "$(command -v node)")" sh -ec "$1"`,
  );
  await machine.run(`setsid node '${__dirname}/port-relay.mjs' >relay.log 2>&1 &`);
  const pid = await machine.eventually('grep . desktop.pid');
  const enter = ['nsenter', '-t', pid, '-n', 'unshare', '--mount', 'sh', '-e', script];
  return shellOf((text, input) => runProgram(machine.enter, [...enter, text], input, DOCKER_TIMEOUT_MS));
}

// A real FUSE share, whose server a spec can stop and continue.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp } from 'node:fs/promises';
import { mountsBelow } from '../../messaging/system/mounts.ts';
import { until } from './real-cluster.ts';

export interface Share {
  readonly path: string;
  hang(): void;
  resume(): void;
  remove(): Promise<void>;
}

/** `enter` is a command that runs the server in another mount namespace. */
export async function mountShare(parent: string, enter: readonly string[] = []): Promise<Share> {
  const data = await mkdtemp(`${parent}/exported-`);
  const path = await mkdtemp(`${parent}/share-`);
  // If the spec is killed, a stopped server must not stay behind.
  const command = ['--pdeathsig', 'KILL', ...enter, 'bindfs', '-f', data, path];
  const server = spawn('setpriv', command, { stdio: 'ignore' });
  const exited = once(server, 'exit');
  await until('bindfs has mounted the share', async () => (await mountsBelow(path, server.pid))[0]);
  return {
    path,
    hang: () => void server.kill('SIGSTOP'),
    resume: () => void server.kill('SIGCONT'),
    async remove() {
      server.kill('SIGCONT');
      server.kill('SIGTERM');
      await exited;
    },
  };
}

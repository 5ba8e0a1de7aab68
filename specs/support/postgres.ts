// A private server of Debian's PostgreSQL on loopback. It refuses to run as root, so it then runs as its own user.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from '../../messaging/nats-server/process.ts';
import { until } from './real-cluster.ts';

const VERSIONS = '/usr/lib/postgresql';

/** The folder with the programs of the newest installed version. */
export const postgresPrograms = () =>
  join(VERSIONS, String(Math.max(...readdirSync(VERSIONS).map(Number))), 'bin');

export async function startPostgres() {
  const program = (name: string) => join(postgresPrograms(), name);
  const idOf = (flag: string) => Number(execFileSync('id', [flag, 'postgres']));
  const user = process.getuid!() === 0 ? { uid: idOf('-u'), gid: idOf('-g') } : undefined;
  const directory = mkdtempSync(join(tmpdir(), 'troupe-postgres-'));
  if (user) chownSync(directory, user.uid, user.gid);
  const options = { ...user, cwd: directory, env: { LC_ALL: 'C' } };
  execFileSync(program('initdb'), ['-D', '.', '-U', 'shop', '-A', 'trust', '-E', 'UTF8', '-N'], options);
  const port = await freePort('127.0.0.1');
  const url = `postgres://shop@127.0.0.1:${port}/postgres`;
  let server: ChildProcess | undefined;

  const query = (sql: string) =>
    execFileSync(program('psql'), [url, '-Atc', sql], { encoding: 'utf8', stdio: 'pipe' }).trim();

  async function start() {
    const flags = ['-D', '.', '-h', '127.0.0.1', '-p', String(port), '-k', ''];
    await until('PostgreSQL accepts queries', () => {
      server ??= spawn(program('postgres'), flags, { ...options, stdio: 'ignore' });
      try {
        return query('SELECT 1');
      } catch {
        return undefined;
      }
    });
  }

  /** SIGQUIT ends every process of the server at once, without a checkpoint, and leaves no shared memory behind. */
  async function crash() {
    if (!server) return;
    const exited = once(server, 'exit');
    server.kill('SIGQUIT');
    server = undefined;
    await exited;
  }

  await start();
  const remove = () => crash().then(() => rmSync(directory, { recursive: true }));
  return { url, query, start, crash, [Symbol.asyncDispose]: remove };
}

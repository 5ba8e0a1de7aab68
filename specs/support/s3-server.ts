// rclone's S3 server, with each bucket in a folder.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { freePort } from '../../messaging/nats-server/process.ts';
import { condaProgram } from './conda-programs.ts';
import { until } from './real-cluster.ts';
import { restic } from './restic.ts';

export const S3_KEYS = { AWS_ACCESS_KEY_ID: 'access', AWS_SECRET_ACCESS_KEY: 's3-secret' };
export const BACKUP_PASSWORD = 'only for $members #1';

export type S3Server = Awaited<ReturnType<typeof startS3>>;

export async function startS3(directory: string, address = '127.0.0.1', ...flags: string[]) {
  mkdirSync(directory, { recursive: true });
  const endpoint = `${address}:${await freePort(address)}`;
  const args = [
    '--addr',
    endpoint,
    '--auth-key',
    Object.values(S3_KEYS).join(),
    '--dir-cache-time',
    '200ms',
    ...flags,
  ];
  const server = spawn(condaProgram('rclone'), ['serve', 's3', directory, ...args], {
    env: { HOME: directory },
  });
  let log = '';
  server.stderr.on('data', (chunk) => (log += chunk));
  await until('rclone serves S3', () => log.includes(endpoint) || undefined);
  const repository = (bucket: string) => `s3:http://${endpoint}/${bucket}`;
  const credentials = { ...S3_KEYS, RESTIC_PASSWORD: BACKUP_PASSWORD };
  return {
    repository,
    /** Runs restic on the repository of the cluster's backups. */
    onBackups: (...words: string[]) => restic(repository('cluster'), words, credentials),
    /** Writes the file for `--repository-config`. */
    writeConfig(path: string, changes: object = {}): string {
      const variables = Object.entries({
        RESTIC_REPOSITORY: repository('cluster'),
        ...credentials,
        ...changes,
      });
      writeFileSync(path, variables.map(([name, value]) => `${name}='${value}'\n`).join(''), { mode: 0o600 });
      return path;
    },
    async [Symbol.asyncDispose]() {
      if (server.kill('SIGKILL')) await once(server, 'exit');
    },
  };
}

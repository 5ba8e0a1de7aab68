// Reads where, and under which name, a private nats-server last ran. Each start writes both to its configuration.
import { readFileSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { serverPaths } from '../../messaging/nats-server/configuration.ts';
import { orElse } from '../../schemas/errors.ts';

export function lastSetting(natsDirectory: string, name: 'pid_file' | 'server_name'): string | undefined {
  return orElse(undefined, () => {
    const text = readFileSync(serverPaths(natsDirectory).configuration, 'utf8');
    const value = new RegExp(`^${name}: (".*")$`, 'm').exec(text)?.[1];
    return value && (JSON.parse(value) as string);
  });
}

export function lastServerDirectory(natsDirectory: string): string | undefined {
  const pidFile = lastSetting(natsDirectory, 'pid_file');
  return pidFile && dirname(pidFile);
}

/** True if both paths exist and name one file, also through a symlink or a bind mount. */
export function isSameFile(left: string, right: string): boolean {
  return orElse(false, () => {
    const one = statSync(left, { bigint: true });
    const other = statSync(right, { bigint: true });
    return one.dev === other.dev && one.ino === other.ino;
  });
}

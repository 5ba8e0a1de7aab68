// Says how to install nats-server on this system.
import { readFileSync } from 'node:fs';
import { orElse } from '../../schemas/errors.ts';

export const DOWNLOAD = 'download it from https://github.com/nats-io/nats-server/releases';

/** By platform, or by an ID in /etc/os-release. */
const COMMANDS = new Map([
  ['darwin', 'brew install nats-server'],
  ['debian', 'apt-get install nats-server'],
  ['ubuntu', 'apt-get install nats-server'],
  ['alpine', 'apk add nats-server'],
]);

export function installAdvice(
  platform: string = process.platform,
  osRelease = orElse('', () => readFileSync('/etc/os-release', 'utf8')),
  uid = process.getuid?.(),
): string {
  const ids = [...osRelease.matchAll(/^ID(?:_LIKE)?=["']?([\w .-]*)/gm)].flatMap(([, all]) =>
    all!.split(' '),
  );
  const command = [platform, ...ids].map((id) => COMMANDS.get(id)).find(Boolean);
  if (!command) return DOWNLOAD;
  if (platform !== 'linux' || uid === 0) return `run "${command}", or ${DOWNLOAD}`;
  const withoutRoot = command.startsWith('apt-get')
    ? '"troupe doctor --fix" (with npx in a project) or '
    : '';
  return `run ${withoutRoot}"sudo ${command}", or ${DOWNLOAD}`;
}

// The flags of a command whose cluster runs in Docker. Each is passed to the same command in the container, unless a
// table here says otherwise. A path means something else there, so every flag that takes one is in a table.

import { isIP } from 'node:net';
import type { Command } from 'commander';
import { NODE_FLAGS } from '../../daemon/node/settings/table.ts';
import { isLoopback } from '../../messaging/nats-server/configuration.ts';
import { collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';
import type { Invocation } from '../shared-flags/uses.ts';
import { flagName } from '../up/remembered-flags.ts';
import { SEVERAL_MACHINES } from './locations.ts';
import { type Mount, mountAt, nodePathOf } from './mounts.ts';

type Options = Invocation['options'];

/** These describe the container. */
export const CONTAINER_FLAGS = ['publish', 'mount', 'dockerArg'] as const;
/** These apply on this computer. */
export const OUTER_FLAGS: readonly string[] = ['docker', ...CONTAINER_FLAGS, 'directory', 'detach'];

const CONTAINERD_FILES = Object.entries(NODE_FLAGS)
  .filter(([, { type, needsPrivateContainerd }]) => type === 'path' && needsPrivateContainerd)
  .map(([name]) => name);

/** These name a file, which is copied into the container. */
export const COPIED_FLAGS: Readonly<Record<string, readonly string[]>> = {
  up: [...CONTAINERD_FILES, 'auditPolicyFile'],
  backup: ['encryptionKeyFile'],
  restore: ['encryptionKeyFile'],
};

/** These are refused only if their path is below no `--mount`. */
export const MOUNTED_FLAGS: Readonly<Record<string, readonly string[]>> = {
  up: [
    'criSocket',
    'volumeDirectory',
    'backupDirectory',
    'backupRepositoryConfig',
    'auditLogPath',
    'encryptionKeyFile',
  ],
  backup: ['repositoryConfig'],
  restore: ['repositoryConfig'],
  keys: ['encryptionKeyFile'],
};
const WRITTEN_FLAGS = ['volumeDirectory', 'backupDirectory', 'auditLogPath'];

const OWN_MOUNT = 'choose a path below a --mount of the cluster';
export const OWN_NATS =
  'the container has its own nats-server, so run the image yourself to use other servers';
const STORE_KEY = `the key would be on the same disk as the store, so ${OWN_MOUNT}`;
const INTERNAL = 'omit it, since only the supervisor uses it';

/** The remedy for each refused flag, by command. */
export const REFUSED_FLAGS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  up: {
    apiOnly: 'it runs no containers, so use it without --docker',
    systemd: 'use --detach, and Docker starts the container again after a reboot',
    supervise: INTERNAL,
    listen: SEVERAL_MACHINES,
    join: SEVERAL_MACHINES,
    tokenFile: SEVERAL_MACHINES,
    leafnodePort: 'leaf nodes cannot reach its container, so run the image yourself',
    websocketListen: 'browsers cannot reach its container, so run the image yourself',
    apiListen: 'use --publish ADDRESS:PORT:6443 and --tls-san ADDRESS',
    nodeIp: "omit it, since Docker chooses the container's address",
    natsKeys: OWN_NATS,
    natsAccount: OWN_NATS,
    natsSigningKey: OWN_NATS,
    criSocket: OWN_MOUNT,
    volumeDirectory: `omit it to keep the data in the Docker volume, or ${OWN_MOUNT}`,
    backupDirectory: `omit it to keep the backups in the Docker volume, or ${OWN_MOUNT}`,
    backupRepositoryConfig: OWN_MOUNT,
    auditLogPath: `use --audit-nats, or ${OWN_MOUNT}`,
    encryptionKeyFile: STORE_KEY,
  },
  stop: { keepContainers: 'omit it, since pods cannot outlast the container of their node' },
  backup: {
    repositoryConfig: `write a file and upload it with restic, or ${OWN_MOUNT}`,
    uploadScheduled: INTERNAL,
  },
  restore: { repositoryConfig: `download the file with restic and restore that, or ${OWN_MOUNT}` },
  keys: { encryptionKeyFile: STORE_KEY },
  doctor: { fix: 'the image has its own programs, so pass another --directory to prepare this machine' },
};

export function declareDocker(on: Command): Command {
  return on
    .option('--docker', 'run the cluster in a privileged Docker or Podman container')
    .option(
      '--publish <port>',
      'with --docker: publish a node port or host port, as [[ADDRESS:]LOCAL:]PORT[/udp] ' +
        '(default address: 127.0.0.1); may be repeated',
      collectRepeated,
    )
    .option(
      '--mount <folders>',
      'with --docker: show a folder of this machine to the node, as LOCAL:PATH[:ro]; may be repeated',
      collectRepeated,
    )
    .option(
      '--docker-arg <option>',
      'with --docker: pass an option to "docker create", as in --docker-arg=--memory=4g; may be repeated',
      collectRepeated,
    );
}

export function refusal(flag: string, remedy: string): UsageError {
  return new UsageError(`${flag} does not apply to a cluster in Docker: ${remedy}`);
}

/** The node's path of each given flag that names one below a mount. */
export function mountedPaths(
  command: string,
  options: Options,
  mounts: readonly Mount[] = [],
): Record<string, string> {
  const paths: Record<string, string> = {};
  for (const name of MOUNTED_FLAGS[command] ?? []) {
    const path = options[name] === undefined ? undefined : nodePathOf(options[name] as string, mounts);
    if (path !== undefined) paths[name] = path;
  }
  return paths;
}

/** Errors: a UsageError with the remedy. */
export function checkFlags(command: string, options: Options, mounts: readonly Mount[] = []): void {
  const paths = mountedPaths(command, options, mounts);
  for (const [name, remedy] of Object.entries(REFUSED_FLAGS[command] ?? {}))
    if (options[name] !== undefined && options[name] !== false && !paths[name])
      throw refusal(flagName(name), remedy);
  for (const [name, path] of Object.entries(paths))
    if (WRITTEN_FLAGS.includes(name) && mountAt(path, 'path', mounts)?.isReadOnly)
      throw new UsageError(`${flagName(name)} cannot write to ${path}: remove ":ro" from its --mount`);
  for (const mirror of (options.registryMirror as string[] | undefined) ?? []) {
    const url = mirror.replace(/^[^=/]+=/, '');
    if (URL.canParse(url) && isLoopback(new URL(url).hostname.replace(/^\[|\]$/g, '')))
      throw refusal('--registry-mirror on loopback', 'use an address that containers can reach');
  }
}

/** Turns parsed flags into the words for the command in the container. */
export function innerFlags(options: Options): string[] {
  const isInner = (name: string) => !OUTER_FLAGS.includes(name);
  return Object.entries(options).flatMap(([name, value]) => {
    const flag = flagName(name);
    if (!isInner(name) || value === undefined) return [];
    if (typeof value === 'boolean') return value ? flag : flag.replace('--', '--no-');
    const values = [value].flat() as string[];
    return (name === 'forget' ? values.filter(isInner).map(flagName) : values).map((one) => `${flag}=${one}`);
  });
}

/** Returns `ADDRESS:LOCAL:PORT/PROTOCOL`. Unlike Docker's, the default address is loopback. Errors: a UsageError. */
export function parsePublish(text: string): string {
  const parts = /^(?:(?:(\[[\da-f:.]+\]|[\d.]+):)?(\d+):)?(\d+)(?:\/(tcp|udp))?$/i.exec(text);
  const invalid = (reason: string) => new UsageError(`invalid --publish "${text}": ${reason}`, 'up');
  if (!parts) throw invalid('use PORT, LOCAL:PORT or ADDRESS:LOCAL:PORT, such as 8080:30080');
  const [, address = '127.0.0.1', local, port, protocol = 'tcp'] = parts;
  const isAddress = address.startsWith('[') ? isIP(address.slice(1, -1)) === 6 : isIP(address) === 4;
  if (!isAddress) throw invalid(`${address} is not an IP address`);
  const ports = [local ?? port, port].map(Number);
  if (ports.some((one) => one < 1 || one > 65_535)) throw invalid('a port must be between 1 and 65535');
  return `${address}:${ports.join(':')}/${protocol.toLowerCase()}`;
}

/** For a cluster that does not run in Docker. Errors: a UsageError. */
export function refuseContainerFlags(options: Options): void {
  const given = CONTAINER_FLAGS.find((flag) => options[flag]);
  if (given) throw new UsageError(`${flagName(given)} needs --docker`, 'up');
}

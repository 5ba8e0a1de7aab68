// `--docker-arg`: the user's options for the command that creates the container. An error names only the option,
// because its value can be a secret.
import { UsageError } from '../errors.ts';
import type { DockerCluster } from './cluster.ts';

/** Troupe could not find, follow or restart a container with another value of these. */
const OWN_OPTIONS = [
  ...['--name', '--hostname', '-h', '--uts', '--entrypoint', '--privileged', '--cgroupns', '--read-only'],
  ...['--rm', '--restart', '--log-driver', '--tty', '-t', '--help'],
];
/** Their values are names, paths, addresses and sizes. */
const SHOWN_OPTIONS = [
  ...['--network', '--net', '--add-host', '--dns', '--publish', '-p'],
  ...['--volume', '-v', '--device', '--memory', '-m', '--cpus'],
];
const NETWORK_OPTION = /^--net(?:work)?=(?:name=)?([^,]*)/;
/** `-v` can follow short options that take no value. */
const VOLUME_OPTION = /^(?:--volume=|-[diPq]*v=?)(.*)/;
const WITHOUT_OWN_NETWORK = /^(host|none|container:.*|ns:.*)$/;
const HOST_NAME = 'host.docker.internal';

/** Joins each option with its value, so that no word can be taken for the image. Errors: a UsageError. */
export function parseEngineArguments(words: readonly string[]): string[] {
  const invalid = (reason: string) => new UsageError(`invalid --docker-arg: ${reason}`, 'up');
  const options: string[] = [];
  for (const word of words) {
    const isValue = !word.startsWith('-') && /^(--[\w-]+|-\w)$/.test(options.at(-1) ?? '');
    if (isValue) options.push(`${options.pop()}=${word}`);
    else if (/^(--\w[\w-]*(=|$)|-[a-z](?!\s))/i.test(word)) options.push(word);
    else throw invalid('give one option of "docker create" at a time, as in --docker-arg=--memory=4g');
  }
  for (const option of options) {
    const name = nameOf(option);
    if (OWN_OPTIONS.includes(name)) throw invalid(`Troupe needs its own setting of ${name}`);
    if (WITHOUT_OWN_NETWORK.test(NETWORK_OPTION.exec(option)?.[1] ?? ''))
      throw invalid('the node needs a network of its own, such as one from "docker network create"');
    if (isAnonymousVolume(option))
      throw invalid(
        'each start would erase an anonymous volume: ' +
          'name it, as in --docker-arg=--volume=NAME:PATH, or use --mount LOCAL:PATH',
      );
  }
  return options;
}

/** The option with `***` in place of a value that may be a secret. */
export function shownEngineArgument(option: string): string {
  const name = nameOf(option);
  const value = option.slice(name.length).replace(/^=/, '');
  if (value === '' || (SHOWN_OPTIONS.includes(name) && /^[\w./:-]+$/.test(value))) return option;
  const variable = ['--env', '-e'].includes(name) ? /^\w+=/.exec(value)?.[0] : undefined;
  return `${name}=${variable ?? ''}***`;
}

function nameOf(option: string): string {
  return option.startsWith('--') ? option.split('=')[0]! : option.slice(0, 2);
}

/** Such a volume belongs to its container, and each start replaces that. */
function isAnonymousVolume(option: string): boolean {
  const volume = VOLUME_OPTION.exec(option)?.[1];
  if (volume !== undefined) return !/^.+:\//.test(volume);
  if (nameOf(option) !== '--mount') return false;
  const fields = `,${option.slice('--mount='.length).replaceAll('"', '')},`;
  // The default type is `volume`.
  return !/,type=(?!volume,)|,(source|src)=[^,]/i.test(fields);
}

/** Docker on Linux knows the name only with this option. Podman, and an engine in a virtual machine, always do. */
export function hostNameFlags({ engine }: DockerCluster, options: readonly string[]): string[] {
  const isGiven = options.some((option) => option.startsWith(`--add-host=${HOST_NAME}`));
  const isNeeded = engine.program === 'docker' && process.platform === 'linux' && !isGiven;
  return isNeeded ? [`--add-host=${HOST_NAME}:host-gateway`] : [];
}

/** Creates the cluster's own network, unless the user has chosen one. Errors: `SETUP`. */
export async function networkFlags(cluster: DockerCluster, options: readonly string[]): Promise<string[]> {
  if (options.some((option) => NETWORK_OPTION.test(option))) return [];
  await cluster.ensureNetwork();
  return [`--network=${cluster.name}`];
}

/** The engine publishes ports only through a bridge that is not internal. Call before the start. Errors: `SETUP`. */
export async function joinPublishingNetwork(
  cluster: DockerCluster,
  options: readonly string[],
): Promise<void> {
  const { engine, name } = cluster;
  const networks = options.flatMap((option) => NETWORK_OPTION.exec(option)?.[1] ?? []);
  for (const network of networks) {
    const inspect = ['network', 'inspect', '--format={{.Internal}} {{.Driver}}', '--', network];
    // The start reports a missing network, and Podman has modes that are no networks.
    if (!/^true | (macvlan|ipvlan)$/m.test(await engine.call(inspect).catch(() => ''))) return;
  }
  if (networks.length === 0) return;
  await cluster.ensureNetwork();
  cluster.options.progress.log(
    `the container also joins the network ${name}, since no port can be published on ${networks.join(' or ')}`,
  );
  await engine.call(['network', 'connect', name, name]);
}

// Generates the config.toml of a private containerd. It only builds strings. The comments name the problem that each
// unusual setting avoids.

import { createHash } from 'node:crypto';
import path from 'node:path';
import { hostsOfRegistry, NO_REGISTRIES, type Registries } from './registries-file.ts';
import { type TomlEntry, tomlEntries, tomlText } from './toml-keys.ts';

export const DEFAULT_SANDBOX_IMAGE = 'registry.k8s.io/pause:3.6';

/** The files of a private containerd, all inside its directory. */
export interface ContainerdPaths {
  readonly directory: string;
  readonly config: string;
  readonly socket: string;
  readonly log: string;
  readonly pid: string;
  readonly root: string;
  readonly state: string;
  readonly opt: string;
  readonly mirrors: string;
}

export function containerdPaths(directory: string): ContainerdPaths {
  const at = (name: string) => path.join(directory, name);
  return {
    directory,
    config: at('config.toml'),
    socket: at('containerd.sock'),
    log: at('containerd.log'),
    pid: at('containerd.pid'),
    root: at('root'),
    state: at('state'),
    opt: at('opt'),
    mirrors: at('certs.d'),
  };
}

export const CRI = 'plugins."io.containerd.grpc.v1.cri"';

/** The settings that users choose. containerd reads them only when it starts. */
export interface UserSettings {
  /** Default: {@link DEFAULT_SANDBOX_IMAGE}. */
  readonly sandboxImage?: string;
  readonly registries?: Registries;
  /** They replace the generated values of their keys. */
  readonly additions?: readonly TomlEntry[];
}

/** What a node chose for its containerd at its first start. */
export interface RuntimeDefaults {
  /** The other one runs the containers if this one is missing or too old. */
  readonly ociRuntime: 'crun' | 'runc';
  readonly snapshotter: 'overlayfs' | 'native';
  /** Any user in a pod may bind ports below 1024, and ping. If it is absent, only containerd 2 allows that. */
  readonly unprivilegedPorts?: true;
  /** The containers' limit of open files. If it is absent, they inherit that of the agent. */
  readonly openFiles?: number;
}

export interface ConfigInput extends UserSettings {
  readonly defaults?: RuntimeDefaults;
  readonly cniConfDir: string;
  readonly cniBinDir: string;
  /** Names and paths of the installed OCI runtimes. The first is the default. */
  readonly ociRuntimes: readonly { readonly name: string; readonly path: string }[];
}

/** containerd's config.toml (version 2, read by 1.6 to 2.x). */
export function containerdConfig(paths: ContainerdPaths, input: ConfigInput): string {
  const generated = generatedConfig(paths, input);
  if (!input.additions?.length) return generated;
  return digestLine(paths, input) + tomlText([...tomlEntries(generated, paths.config), ...input.additions]);
}

/**
 * - `required_plugins`: otherwise containerd keeps running without CRI if that plugin refuses its settings.
 * - `restrict_oom_score_adj`: otherwise no container starts without CAP_SYS_RESOURCE.
 * - `netns_mounts_under_state_dir`: keeps the pods' network namespaces out of the computer's /run/netns.
 * - `image_pull_with_sync_fs`: otherwise a power cut soon after a pull leaves an image with empty files. 1.6 lacks it.
 * - `opt`: otherwise containerd creates /opt/containerd.
 * - `nri`: otherwise 2.x replaces the computer's /var/run/nri/nri.sock and launches the plugins in /opt/nri.
 */
function generatedConfig(paths: ContainerdPaths, input: ConfigInput): string {
  const runtimes = input.ociRuntimes.flatMap(({ name, path: binary }) => [
    `    [${CRI}.containerd.runtimes.${name}]`,
    '      runtime_type = "io.containerd.runc.v2"',
    `      [${CRI}.containerd.runtimes.${name}.options]`,
    `        BinaryName = ${quoted(binary)}`,
  ]);
  return [
    'version = 2',
    `root = ${quoted(paths.root)}`,
    `state = ${quoted(paths.state)}`,
    'required_plugins = ["io.containerd.grpc.v1.cri"]',
    '[grpc]',
    `  address = ${quoted(paths.socket)}`,
    '[debug]',
    '  level = "warn"',
    '[plugins."io.containerd.internal.v1.opt"]',
    `  path = ${quoted(paths.opt)}`,
    '[plugins."io.containerd.nri.v1.nri"]',
    '  disable = true',
    `[${CRI}]`,
    sandboxImageLine(input),
    ...(input.defaults?.unprivilegedPorts
      ? ['  enable_unprivileged_ports = true', '  enable_unprivileged_icmp = true']
      : []),
    '  restrict_oom_score_adj = true',
    '  netns_mounts_under_state_dir = true',
    '  image_pull_with_sync_fs = true',
    '  stream_server_address = "127.0.0.1"',
    '  stream_server_port = "0"',
    `  [${CRI}.cni]`,
    `    bin_dir = ${quoted(input.cniBinDir)}`,
    `    conf_dir = ${quoted(input.cniConfDir)}`,
    `  [${CRI}.containerd]`,
    `    snapshotter = ${quoted(input.defaults?.snapshotter ?? 'overlayfs')}`,
    `    default_runtime_name = ${quoted(input.ociRuntimes[0]!.name)}`,
    ...runtimes,
    registrySection(paths, input),
  ].join('\n');
}

/** Whether the config.toml `text` has exactly these settings. */
export function hasUserSettings(text: string, paths: ContainerdPaths, settings: UserSettings): boolean {
  if (settings.additions?.length || text.startsWith(DIGEST))
    return text.startsWith(digestLine(paths, settings));
  return text.includes(`${sandboxImageLine(settings)}\n`) && text.endsWith(registrySection(paths, settings));
}

const DIGEST = '# Digest of the settings: ';

/** A merged file does not show which of its keys were added. */
function digestLine(paths: ContainerdPaths, settings: UserSettings): string {
  const parts = [
    sandboxImageLine(settings),
    registrySection(paths, settings),
    tomlText(settings.additions ?? []),
  ];
  return `${DIGEST}${createHash('sha256').update(parts.join('\n')).digest('hex')}\n`;
}

function sandboxImageLine({ sandboxImage = DEFAULT_SANDBOX_IMAGE }: UserSettings): string {
  return `  sandbox_image = ${quoted(sandboxImage)}`;
}

/** Credentials are here rather than in each pull request, because containerd pulls the sandbox image by itself. */
function registrySection(paths: ContainerdPaths, { registries = NO_REGISTRIES }: UserSettings): string {
  const credentials = [...registries.configs].flatMap(([name, { auth }]) =>
    (auth ? hostsOfRegistry(name) : []).flatMap((host) => [
      `    [${CRI}.registry.configs.${quoted(host)}.auth]`,
      ...Object.entries(auth ?? {}).map(([key, value]) => `      ${key} = ${quoted(value)}`),
    ]),
  );
  return [`  [${CRI}.registry]`, `    config_path = ${quoted(paths.mirrors)}`, ...credentials, ''].join('\n');
}

/** A TOML basic string; JSON's escapes are a subset of TOML's. */
export function quoted(text: string): string {
  return JSON.stringify(text);
}

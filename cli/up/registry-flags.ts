// The flags that tell a node's private containerd where to pull images from. They are named as in k3s.
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { DEFAULT_SANDBOX_IMAGE } from '../../actors/node/drivers/runtime/containerd/containerd-config.ts';
import { readRegistriesFile } from '../../actors/node/drivers/runtime/containerd/registries-file.ts';
import { hostsFiles } from '../../actors/node/drivers/runtime/containerd/registry-hosts.ts';
import type { PlanSettings } from '../../daemon/state/state-directory.ts';
import { parseImageName } from '../../schemas/pod/image-name.ts';
import { UsageError } from '../errors.ts';
import { parseRegistryMirrors } from './mirrors.ts';

export interface RegistryFlags {
  readonly privateRegistry?: string;
  readonly pauseImage?: string;
  readonly registryMirror?: string[];
  readonly criSocket?: string;
  readonly runtime?: string;
}

export function declareRegistries(on: Command): Command {
  return on
    .option(
      '--private-registry <path>',
      'registries.yaml with mirrors, credentials and certificates of registries',
      // The flag is remembered, and the next start may have another working directory.
      (file) => resolve(file),
    )
    .option('--pause-image <image>', `image of pod sandboxes (default: ${DEFAULT_SANDBOX_IMAGE})`);
}

/** Also checks the file, which the agent reads at each start. Errors: a UsageError, or those of the file. */
export function parseRegistryFlags(
  flags: RegistryFlags,
  command: string,
): Pick<PlanSettings, 'registryMirrors' | 'registriesFile' | 'sandboxImage'> {
  const { privateRegistry: registriesFile, pauseImage } = flags;
  const isPrivate = flags.criSocket === undefined && flags.runtime !== 'simulated';
  if (!isPrivate && (registriesFile ?? pauseImage) !== undefined) {
    const flag = registriesFile === undefined ? '--pause-image' : '--private-registry';
    const other = flags.criSocket === undefined ? '--runtime simulated' : '--cri-socket';
    throw new UsageError(`${flag} configures the private containerd, which ${other} does not use`, command);
  }
  const registryMirrors = parseRegistryMirrors(flags.registryMirror ?? []);
  if (registriesFile !== undefined) hostsFiles(registryMirrors, readRegistriesFile(registriesFile));
  const sandboxImage = pauseImage === undefined ? undefined : fullImageName(pauseImage, command);
  return { registryMirrors, registriesFile, sandboxImage };
}

/** The name under which containerd lists the image, so that image garbage collection recognizes it. */
function fullImageName(image: string, command: string): string {
  const name = parseImageName(image);
  if ('problem' in name) throw new UsageError(`invalid --pause-image "${image}": ${name.problem}`, command);
  return name.digest ? `${name.repository}@${name.digest}` : `${name.repository}:${name.tag ?? 'latest'}`;
}

// Checks that the installed containerd applies the node's settings.
import { readConfigAdditions } from '../../drivers/runtime/containerd/config-additions.ts';
import {
  readsRegistryCredentials,
  tryConfigAdditions,
} from '../../drivers/runtime/containerd/config-trial.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { type Check, type ComputerProbe, missing, ok, warning } from './check.ts';

export async function additionChecks(probe: ComputerProbe, file: string | undefined): Promise<Check[]> {
  if (file === undefined) return [];
  try {
    await tryConfigAdditions(readConfigAdditions(file), probe);
    return [ok('additions', `no fault was found in ${file}`)];
  } catch (error) {
    if (!(error instanceof TroupeError)) throw error;
    return [missing('additions', error.message, 'correct the file, or install what it names')];
  }
}

export async function credentialChecks(probe: ComputerProbe, file: string | undefined): Promise<Check[]> {
  if (file === undefined || (await readsRegistryCredentials(probe))) return [];
  const found = `the installed containerd ignores credentials in ${file}: pulls that need them fail`;
  return [warning('registries', found, 'give the pods imagePullSecrets, or use an earlier containerd')];
}

// Mounts a volume read-only if the node's own mount of it is. The runtime would otherwise clear that flag, because it
// belongs to each mount, and a pod could change a folder of `--mount LOCAL:PATH:ro`.
import { access, constants } from 'node:fs/promises';
import type { Runtime } from '../../actors/node/ports/runtime.ts';

/** The runtime must be in this process's mount namespace. */
export function withReadOnlySources(runtime: Runtime): Runtime {
  return {
    ...runtime,
    async createContainer(sandboxId, config, sandbox) {
      const mounts = await Promise.all(
        (config.mounts ?? []).map(async (mount) =>
          (await isReadOnly(mount.hostPath)) ? { ...mount, readonly: true } : mount,
        ),
      );
      return runtime.createContainer(sandboxId, { ...config, mounts }, sandbox);
    },
  };
}

function isReadOnly(path: string): Promise<boolean> {
  return access(path, constants.W_OK).then(
    () => false,
    ({ code }: NodeJS.ErrnoException) => code === 'EROFS',
  );
}

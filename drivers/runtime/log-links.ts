// Keeps a link to each container's log in the directory that pods see as /var/log/containers. Log collectors read the
// pod, namespace and container from the link's name.
import { readdir, rm, symlink } from 'node:fs/promises';
import { join, relative } from 'node:path';
import type { Runtime } from '../../actors/node/ports/runtime.ts';
import type { Trace } from '../../messaging/ports.ts';
import type { KubeletDirectories } from '../volumes/real-kubelet-paths.ts';

const MAX_NAME_BYTES = 255;
const SUFFIX = '.log';
/** The links point here, because they are only followed from inside pods. */
const POD_LOGS = '/var/log/pods';

export function withLogLinks(
  runtime: Runtime,
  { podLogs, containerLogs }: Pick<KubeletDirectories, 'podLogs' | 'containerLogs'>,
  trace: Trace,
): Runtime {
  const warn = (error: unknown) => trace.log('warn', 'failed to update a log link', { error: String(error) });
  const removeLinks = async (isObsolete: (name: string) => boolean) => {
    for (const name of await readdir(containerLogs))
      if (isObsolete(name)) await rm(join(containerLogs, name), { force: true });
  };
  return {
    ...runtime,
    async createContainer(sandboxId, config, sandbox) {
      const id = await runtime.createContainer(sandboxId, config, sandbox);
      if (!config.logPath) return id;
      const prefix = `${sandbox.name}_${sandbox.namespace}_${config.name}`;
      const name = `${prefix.slice(0, MAX_NAME_BYTES - SUFFIX.length - id.length - 1)}-${id}${SUFFIX}`;
      const target = join(POD_LOGS, relative(podLogs, sandbox.logDirectory), config.logPath);
      await symlink(target, join(containerLogs, name)).catch(warn);
      return id;
    },
    async removeContainer(id) {
      await runtime.removeContainer(id);
      await removeLinks((name) => name.endsWith(`-${id}${SUFFIX}`)).catch(warn);
    },
    async removePodSandbox(id) {
      // The runtime removes the sandbox's containers too.
      const containers = await runtime.listContainers({ sandboxId: id });
      await runtime.removePodSandbox(id);
      const suffixes = containers.map((one) => `-${one.id}${SUFFIX}`);
      await removeLinks((name) => suffixes.some((suffix) => name.endsWith(suffix))).catch(warn);
    },
  };
}

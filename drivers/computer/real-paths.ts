// Where a real node keeps its files.
import { join } from 'node:path';

/** The subdirectories of a node's directory. */
export function realNodePaths(directory: string) {
  return {
    containerd: join(directory, 'containerd'),
    cni: join(directory, 'cni'),
    files: join(directory, 'agent'),
    volumes: join(directory, 'volumes'),
    persistent: join(directory, 'persistent'),
    registry: join(directory, 'plugins_registry'),
    kubelet: {
      seccomp: join(directory, 'agent/seccomp'),
      podLogs: join(directory, 'agent/logs'),
      containerLogs: join(directory, 'agent/log-links'),
    },
  };
}

// The summary that `up` prints when the cluster is ready: the node, and suggested next commands.
import { basename, relative } from 'node:path';
import { shellWord } from '../../daemon/printed-command.ts';
import type { StartedCluster } from '../../daemon/start.ts';
import type { StateDirectory } from '../../daemon/state/state-directory.ts';
import { hostPort, serverPaths } from '../../messaging/nats-server/configuration.ts';
import type { Node } from '../../schemas/node.ts';

/** The last line of the summary in the foreground. `--docker` waits for it in the container's log. */
export const FOREGROUND_HINT = 'Press Ctrl-C to stop the cluster; its data is kept.';

/** What the first line says of a running cluster that was changed. */
export const HAS_NEW_FLAGS = 'has the new flags';

/** Returns the command with which the user invoked this program, for hints that can be copied. */
export function commandName(argv: readonly string[], workingDirectory: string): string {
  const program = argv[1] ?? 'troupe';
  if (basename(program) === 'troupe') return 'troupe';
  const path = relative(workingDirectory, program);
  return `node ${path.startsWith('../..') ? program : path}`;
}

/** Returns the flag that other commands need to find a cluster outside the default directory. */
export function contextFileFlag(up: Pick<StartedCluster, 'paths'>, defaultDirectory: string): string {
  return up.paths.directory === defaultDirectory ? '' : ` --context-file ${up.paths.context}`;
}

export function nodeLine(node: Node | undefined): string {
  if (!node) return 'API only: no node, controllers or garbage collection';
  const { capacity = {}, nodeInfo } = node.status ?? {};
  const runtime = nodeInfo?.containerRuntimeVersion ?? 'unknown runtime';
  const cidr = node.spec?.podCIDR ?? 'no addresses';
  return `node ${node.metadata.name}: ${runtime}, ${capacity.cpu} cpus, ${capacity.memory} memory, pods ${cidr}`;
}

/** Undefined unless NATS accepts WebSocket clients. */
export function websocketLine({ plan, paths }: Pick<StartedCluster, 'plan' | 'paths'>): string | undefined {
  const { address, port } = plan.websocketListen ?? {};
  return (
    address && `websocket: wss://${hostPort(address, port!)}, signed by ${serverPaths(paths.nats).authority}`
  );
}

export function nextStepHints(
  command: string,
  context: string,
  { kubeconfig }: StateDirectory,
  directory: string,
): string[] {
  return [
    'Next:',
    `  ${command}${context} create deployment web --image=nginx`,
    `  ${command}${context} get pods -o wide`,
    `  ${command}${context} facts`,
    `  export KUBECONFIG=${shellWord(kubeconfig)}; kubectl get services`,
    `  ${command} stop${directory}`,
  ];
}

export function memberHints(command: string, directory: string, hasUnit: boolean): string[] {
  const atBoot = ['To start this member at boot, with systemd:', `  ${command} up --systemd${directory}`];
  return ['Next:', `  ${command} member list${directory}`, ...(hasUnit ? [] : atBoot)];
}

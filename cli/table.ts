// The table of all commands, in the order of `troupe --help`. A new command is a file that exports `command`,
// and a row here.
import type { CommandRow } from './command.ts';

export const COMMANDS: readonly CommandRow[] = [
  {
    name: 'init',
    summary: 'Write a project with a durable actor',
    load: () => import('./commands/init.ts'),
  },
  {
    name: 'up',
    summary: 'Start a cluster on this machine',
    load: () => import('./commands/up.ts'),
  },
  {
    name: 'stop',
    summary: 'Stop the cluster on this machine and keep its data',
    load: () => import('./commands/stop.ts'),
  },
  {
    name: 'down',
    summary: 'Stop the cluster on this machine and erase its data',
    load: () => import('./commands/down.ts'),
  },
  {
    name: 'backup',
    summary: 'Save all objects of a running cluster to a file',
    load: () => import('./commands/backup.ts'),
  },
  {
    name: 'restore',
    summary: 'Restore the whole cluster from a backup, or one namespace with -n',
    load: () => import('./commands/restore.ts'),
  },
  {
    name: 'keys',
    summary: "List and rotate the cluster's keys and certificate authorities",
    load: () => import('./commands/keys.ts'),
  },
  {
    name: 'get',
    summary: 'Display one or many resources',
    defersSchemas: true,
    load: () => import('./commands/get.ts'),
  },
  {
    name: 'describe',
    summary: 'Show details of a specific resource or group of resources',
    load: () => import('./commands/describe.ts'),
  },
  {
    name: 'apply',
    summary: 'Apply a configuration to a resource by file name or stdin',
    load: () => import('./commands/apply.ts'),
  },
  {
    name: 'create',
    summary: 'Create a resource from a file or from stdin',
    load: () => import('./commands/create.ts'),
  },
  {
    name: 'expose',
    summary: 'Take a pod, deployment or service and expose it as a new service',
    load: () => import('./commands/expose.ts'),
  },
  {
    name: 'scale',
    summary: 'Set the replica count of a deployment, replica set or stateful set',
    load: () => import('./commands/scale.ts'),
  },
  {
    name: 'rollout',
    summary: 'Manage the rollout of a workload: status, history, undo, restart, pause, resume',
    load: () => import('./commands/rollout.ts'),
  },
  {
    name: 'patch',
    summary: 'Update fields of a resource',
    load: () => import('./commands/patch.ts'),
  },
  {
    name: 'delete',
    summary: 'Delete resources by file names, stdin, resources and names, or by resources and label selector',
    load: () => import('./commands/delete.ts'),
  },
  {
    name: 'label',
    summary: 'Update the labels on a resource',
    load: () => import('./commands/label.ts'),
  },
  {
    name: 'annotate',
    summary: 'Update the annotations on a resource',
    load: () => import('./commands/annotate.ts'),
  },
  {
    name: 'cordon',
    summary: 'Mark node as unschedulable',
    load: () => import('./commands/cordon.ts'),
  },
  {
    name: 'uncordon',
    summary: 'Mark node as schedulable',
    load: () => import('./commands/uncordon.ts'),
  },
  {
    name: 'drain',
    summary: 'Drain node in preparation for maintenance',
    load: () => import('./commands/drain.ts'),
  },
  {
    name: 'image',
    summary: 'Import images on nodes without a registry, or remove them',
    load: () => import('./commands/image.ts'),
  },
  {
    name: 'volume',
    summary: 'List the snapshots of volumes, and restore claims from them',
    load: () => import('./commands/volume.ts'),
  },
  {
    name: 'taint',
    summary: 'Update the taints on one or more nodes',
    load: () => import('./commands/taint.ts'),
  },
  {
    name: 'logs',
    summary: 'Print the logs for a container in a pod',
    load: () => import('./commands/logs.ts'),
  },
  {
    name: 'exec',
    summary: 'Execute a command in a container',
    load: () => import('./commands/exec.ts'),
  },
  {
    name: 'attach',
    summary: 'Attach to a running container',
    load: () => import('./commands/attach.ts'),
  },
  {
    name: 'cp',
    summary: 'Copy files and directories to and from containers',
    load: () => import('./commands/cp.ts'),
  },
  {
    name: 'port-forward',
    summary: 'Forward one or more local ports to a pod',
    load: () => import('./commands/port-forward.ts'),
  },
  {
    name: 'history',
    summary: 'Show the changes of an object, with their causes and diffs',
    load: () => import('./commands/history.ts'),
  },
  {
    name: 'why',
    summary: 'Explain why an object is not ready, and how a pod was scheduled',
    load: () => import('./commands/why.ts'),
  },
  {
    name: 'actor',
    summary: 'Operate the actors of your own kinds',
    load: () => import('./commands/actor.ts'),
  },
  {
    name: 'dashboard',
    summary: 'Serve a web page that shows the actors at work',
    load: () => import('./commands/dashboard.ts'),
  },
  {
    name: 'top',
    summary: 'Show the usage and NATS traffic of pods, workloads or nodes',
    load: () => import('./commands/top.ts'),
  },
  {
    name: 'events',
    summary: 'List events',
    load: () => import('./commands/events.ts'),
  },
  {
    name: 'facts',
    summary: 'Stream the state changes that actors publish',
    load: () => import('./commands/facts.ts'),
  },
  {
    name: 'api-resources',
    summary: 'Print the supported API resources',
    load: () => import('./commands/api-resources.ts'),
  },
  {
    name: 'kubeconfig',
    summary: 'Print a kubeconfig, or issue and revoke user credentials',
    load: () => import('./commands/kubeconfig.ts'),
  },
  {
    name: 'version',
    summary: 'Print the version of troupe and of the cluster',
    load: () => import('./commands/version.ts'),
  },
  {
    name: 'completion',
    summary: 'Print a completion script for bash, zsh or fish',
    load: () => import('./commands/completion.ts'),
  },
  {
    name: 'demo',
    summary: 'Show pods, a Service and a volume surviving failures',
    load: () => import('./commands/demo.ts'),
  },
  {
    name: 'systemd-unit',
    summary: 'Print a systemd unit that runs the cluster of this machine',
    load: () => import('./commands/systemd-unit.ts'),
  },
  {
    name: 'doctor',
    summary: 'Check this machine and its NATS servers, and suggest fixes',
    load: () => import('./commands/doctor.ts'),
  },
  {
    name: 'sim',
    summary: 'Test an application against faults in a deterministic simulation',
    load: () => import('./commands/sim.ts'),
  },
  {
    name: 'lab',
    summary: 'Run a multi-machine cluster on this computer and inject faults',
    load: () => import('./commands/lab.ts'),
  },
  {
    name: 'member',
    summary: 'Invite, list and remove the members of a highly available cluster',
    load: () => import('./commands/member.ts'),
  },
  {
    name: 'nats',
    summary: 'Set up three NATS servers, or write a context for the nats command',
    load: () => import('./commands/nats.ts'),
  },
  {
    name: 'token',
    summary: 'Create, list and delete join tokens',
    load: () => import('./commands/token.ts'),
  },
  {
    name: 'credential',
    summary: 'Issue, list and revoke the credentials of services and machines',
    load: () => import('./commands/credential.ts'),
  },
  {
    name: 'host',
    summary: 'Run a control plane host in the foreground, or join a cluster as a host',
    load: () => import('./commands/host.ts'),
  },
  {
    name: 'node',
    summary: 'Run a node agent in the foreground, or join a cluster as a node',
    load: () => import('./commands/node.ts'),
  },
];

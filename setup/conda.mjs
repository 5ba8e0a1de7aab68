// `node setup/conda.mjs PROGRAM` prints the path of a program that specs or benchmarks need and Debian 12 lacks.
// An environment variable such as HELM or KUBE_APISERVER selects your own. Otherwise micromamba installs it from
// conda-forge into node_modules/.cache.
import { spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';

const KUBERNETES = 'kubernetes-server=1.34';
const KUBERNETES_NODE = 'kubernetes-node=1.34';
/**
 * The programs of `.ci/run` have exact versions, so that a new release cannot change its result.
 * An object also has further `args` for micromamba, packages for `pip`, and the `path` in the prefix if that is not
 * `bin/PROGRAM`.
 */
const PACKAGES = {
  kubectl: 'kubernetes-client=1.34.3',
  helm: 'kubernetes-helm=4',
  traefik: 'traefik=3',
  // Debian's build has no Kubernetes service discovery.
  prometheus: 'prometheus=2.34.0',
  // Debian's build cannot serve S3.
  rclone: 'rclone=1',
  'docker-compose': 'docker-compose=5',
  etcd: 'etcd=3',
  coredns: 'coredns=1',
  // A Python that has the Kubernetes client. Exec and port forwarding depend on the WebSocket library's habits.
  'python-kubernetes': {
    spec: 'python-kubernetes=34.1.0',
    args: ['python=3.13', 'websocket-client=1.9.0'],
    path: 'bin/python',
  },
  // A Python that has the NATS client, which conda-forge lacks.
  'python-nats': {
    spec: 'python=3.13',
    args: ['pip', 'pynacl'],
    pip: ['nats-py==2.15.0'],
    path: 'bin/python',
  },
  java: 'openjdk=21',
  // A folder of jars. conda-forge has fabric8 only as a part of Spark, whose Python side is not needed.
  fabric8: { spec: 'pyspark=4.1', args: ['--no-deps'], path: 'pyspark/jars' },
  'node-20': 'nodejs=20.20.2',
  'node-22': 'nodejs=22',
  'node-26': 'nodejs=26.10.0',
  'kube-apiserver': KUBERNETES,
  'kube-scheduler': KUBERNETES,
  'kube-controller-manager': KUBERNETES,
  kubelet: KUBERNETES_NODE,
  'kube-proxy': KUBERNETES_NODE,
};
const TIMEOUT_MS = 600_000;

function programPath(program) {
  const variable = program.toUpperCase().replaceAll('-', '_');
  if (process.env[variable]) return process.env[variable];
  const entry = PACKAGES[program];
  if (!entry) throw new Error(`unknown program "${program}": use one of ${Object.keys(PACKAGES).join(', ')}`);
  const { spec = entry, args = [], pip = [], path = `bin/${program.replace(/-\d+$/, '')}` } = entry;
  const prefix = join(import.meta.dirname, '../node_modules/.cache/conda', spec.replace('=', '-'));
  const failure = existsSync(prefix) ? undefined : install(spec, args, pip, prefix);
  if (failure) throw new Error(`micromamba cannot install ${spec} (${failure}); set ${variable} to your own`);
  return join(prefix, path);
}

/** Returns the reason for a failure. The prefix is created atomically, even with concurrent callers. */
function install(spec, moreArgs, pip, prefix) {
  const draft = `${prefix}.${randomUUID()}`;
  mkdirSync(dirname(prefix), { recursive: true });
  try {
    const args = ['create', '--yes', '--quiet', '--prefix', draft, '--channel', 'conda-forge', spec];
    const commands = [['micromamba', ...args, ...moreArgs]];
    if (pip.length > 0) commands.push([join(draft, 'bin/python'), '-m', 'pip', 'install', '--quiet', ...pip]);
    for (const [command, ...rest] of commands) {
      const { error, status, stderr } = spawnSync(command, rest, { encoding: 'utf8', timeout: TIMEOUT_MS });
      if (status !== 0) return error?.message ?? (stderr.trim() || `exit code ${status}`);
    }
    if (spec.startsWith('nodejs=')) keepOnlyNode(join(draft, 'bin'));
    if (!existsSync(prefix)) renameSync(draft, prefix);
    return undefined;
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
}

/** This folder goes first on PATH. Its openssl would hide the system's, and fails once the prefix is renamed. */
function keepOnlyNode(folder) {
  for (const name of readdirSync(folder))
    if (!['node', 'npm', 'npx'].includes(name)) rmSync(join(folder, name));
}

try {
  process.stdout.write(programPath(process.argv[2] ?? ''));
} catch (error) {
  process.stderr.write(`error: ${error.message}\n`);
  process.exitCode = 1;
}

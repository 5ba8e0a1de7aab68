// Kubernetes with one real node. Troupe's drivers set up its containerd and CNI, so both sides have the same settings.
// It changes mounts and network settings, and must run only on the isolated computer.

import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { issueApiCertificates } from '../../daemon/gateway/certificates.ts';
import { nodeResourceNames } from '../../daemon/state/state-directory.ts';
import { NICENESS } from '../../drivers/computer/detached-process.ts';
import { writeCni } from '../../drivers/network/cni.ts';
import { startContainerd } from '../../drivers/runtime/containerd/containerd.ts';
import { loadCriProtocol } from '../../drivers/runtime/cri/cri.ts';
import { systemClock } from '../../messaging/system/clock.ts';
import { startApiServer } from '../versus/api-server.ts';
import { CONTROL_PLANE, CONTROLLER } from '../versus/kubernetes.ts';
import { pathOf } from '../versus/programs.ts';
import { ADDRESS } from './computer.ts';

export const KUBERNETES_PROGRAMS = [...CONTROL_PLANE, 'kubelet', 'kube-proxy', 'coredns'];

/** kubelet would write these for the whole kernel. It gets files that already have its values. */
const SYSCTLS = {
  'vm/overcommit_memory': 1,
  'vm/panic_on_oom': 0,
  'kernel/panic': 10,
  'kernel/panic_on_oops': 1,
  'kernel/keys/root_maxkeys': 1_000_000,
  'kernel/keys/root_maxbytes': 25_000_000,
};

const CREATE_CGROUP = `cd /sys/fs/cgroup
if [ -e cgroup.controllers ]; then exec mkdir .$1; fi
for tree in */; do mkdir -p $tree$1; done
for file in cpus mems; do cat cpuset/cpuset.$file >cpuset$1/cpuset.$file; done`;

const KUBELET = {
  apiVersion: 'kubelet.config.k8s.io/v1beta1',
  kind: 'KubeletConfiguration',
  protectKernelDefaults: true,
  oomScoreAdj: 0,
  failSwapOn: false,
  // Troupe's containers get the runtime's seccomp profile by default, and compiling it is part of each start.
  seccompDefault: true,
  authentication: { anonymous: { enabled: true } },
  authorization: { mode: 'AlwaysAllow' },
  clusterDNS: [ADDRESS],
  clusterDomain: 'cluster.local',
};

/** The zeros leave the kernel's settings as they are. */
const KUBE_PROXY = {
  'proxy-mode': 'nftables',
  'cluster-cidr': '10.244.0.0/16',
  'oom-score-adj': 0,
  'conntrack-max-per-core': 0,
  'conntrack-min': 0,
  'conntrack-tcp-timeout-established': 0,
  'conntrack-tcp-timeout-close-wait': 0,
};

/** Like Troupe's name server, CoreDNS listens on the node, and not behind a Service. */
const COREFILE = `.:53 {
  bind ${ADDRESS}
  errors
  kubernetes cluster.local in-addr.arpa {
    kubeconfig kubeconfig
    pods insecure
    ttl 30
  }
  prometheus 127.0.0.1:9153
  forward . /etc/resolv.conf
  cache 30
  loadbalance
}
`;

/** CoreDNS gets the priority of Troupe's name server: its nice value, in a session with that value. */
const WITH_DNS_PRIORITY = [
  ...['setsid', 'sh', '-c'],
  `echo ${NICENESS} >/proc/self/autogroup; exec nice -n $((${NICENESS} - $(nice))) "$0" "$@"`,
];

const programPaths = new Map<string, string>();

/** Does the work that is the benchmark's own, so that it does not count as part of Kubernetes' start. */
export async function prepareKubernetesNode(directory: string): Promise<void> {
  for (const program of KUBERNETES_PROGRAMS) programPaths.set(program, pathOf(program));
  loadCriProtocol();
  await issueApiCertificates('warm-up', 'bench', [ADDRESS], Date.now());
  mkdirSync(directory);
  const { cgroupRoot } = nodeResourceNames(directory);
  for (const [name, value] of Object.entries(SYSCTLS))
    execFileSync('mount', [
      '--bind',
      '-o',
      'ro',
      fileWith(basename(name), `${value}\n`),
      `/proc/sys/${name}`,
    ]);
  execFileSync('sh', ['-ec', CREATE_CGROUP, 'sh', cgroupRoot]);
}

/** Returns the path of the kubeconfig. */
export async function startKubernetesNode(directory: string, mirror: string): Promise<string> {
  const at = (name: string): string => join(directory, name);
  const { bridge, cgroupRoot } = nodeResourceNames(directory);
  const [{ socket }, { start, kubeconfig }] = await Promise.all([
    startContainerd({
      directory: at('containerd'),
      cniConfDir: await writeCni({ directory: at('cni'), podCIDR: '10.244.0.0/24', bridge }),
      registryMirrors: { _default: mirror },
      clock: systemClock(),
    }),
    startApiServer((program) => programPaths.get(program)!, {
      'kubelet-preferred-address-types': 'InternalIP',
    }),
  ]);
  const volumePluginDir = at('plugins');
  start('kube-scheduler', CONTROLLER);
  start('kube-controller-manager', { ...CONTROLLER, 'flex-volume-plugin-dir': volumePluginDir });
  const paths = { cgroupRoot, volumePluginDir, podLogsDir: at('logs') };
  start('kubelet', {
    kubeconfig,
    config: fileWith('kubelet.json', JSON.stringify({ ...KUBELET, ...paths })),
    'container-runtime-endpoint': `unix://${socket}`,
    // cAdvisor names the containers only if it reaches containerd, which it expects at the default path.
    containerd: socket,
    'root-dir': at('kubelet'),
    'cert-dir': at('pki'),
    'node-ip': ADDRESS,
  });
  start('kube-proxy', { kubeconfig, ...KUBE_PROXY });
  start('coredns', { conf: fileWith('Corefile', COREFILE) }, WITH_DNS_PRIORITY);
  return kubeconfig;
}

function fileWith(name: string, text: string): string {
  writeFileSync(name, text);
  return resolve(name);
}

// One row for each node setting: its flag, its type in `startCluster`, and how up.json stores it. The flags are named
// as in kubelet, kube-proxy and k3s.
import { parseEvictionThresholds } from '../../../actors/node/agent/eviction/thresholds.ts';
import { IMAGE_THRESHOLDS } from '../../../actors/node/agent/images/thresholds.ts';
import { parseReserved, sumReserved } from '../../../actors/node/agent/resources/reserved.ts';
import type { NodeConfig } from '../../../drivers/computer/node-config.ts';
import { MAX_PODS, nodeIpProblem } from '../../../drivers/computer/real-computer.ts';
import { SCHEDULERS } from '../../../drivers/network/ipvs/virtual-services.ts';
import { PROXY_MODES } from '../../../drivers/network/packet-rules.ts';
import { readConfigAdditions } from '../../../drivers/runtime/containerd/config-additions.ts';
import { readRegistriesFile } from '../../../drivers/runtime/containerd/registries-file.ts';
import { hostsFiles } from '../../../drivers/runtime/containerd/registry-hosts.ts';
import { KUBELET_PORT } from '../../../schemas/node.ts';
import { parseDuration } from '../../../schemas/time.ts';
import type { NodeSettings } from './node-settings.ts';
import { withLabels, withTaints } from './registration.ts';
import {
  choiceOf,
  fail,
  fullImageName,
  integerFrom,
  mirrorOf,
  percentOf,
  pidLimitOf,
  portOf,
  sizeOf,
} from './values.ts';
import { checkVolumeDirectory } from './volume-directory.ts';

/** A node has a /24, in which the bridge takes one address. */
const POD_ADDRESSES = 253;

/** The results of the earlier rows, and where the node runs. */
export interface ParseState extends NodeConfig {
  readonly isSimulated?: boolean;
  /** The state directory, if it is known yet. */
  readonly directory?: string;
}

interface Row<Key extends keyof NodeConfig> {
  /** A `path` is made absolute. A `list` is a flag that may be repeated. */
  readonly type: 'string' | 'number' | 'boolean' | 'path' | 'list';
  /** The name of the flag's argument. Default: the type. */
  readonly argument?: string;
  readonly help: string;
  readonly needsPrivateContainerd?: true;
  readonly storedAs: Key;
  /** Returns the stored value. It gets each item of a list in turn. Throws an Error that describes invalid input. */
  parse(text: string, state: ParseState): NodeConfig[Key];
}

export type Setting = { [Key in keyof NodeConfig]-?: Row<Key> }[keyof NodeConfig];

export const NODE_SETTINGS: Readonly<Record<keyof NodeSettings, Setting>> = {
  maxPods: {
    type: 'number',
    help: `maximum pods on the node (default: ${MAX_PODS})`,
    storedAs: 'maxPods',
    parse: (text, { isSimulated, criSocket }) =>
      Number(text) > POD_ADDRESSES && !isSimulated && criSocket === undefined
        ? fail(`a node has addresses for only ${POD_ADDRESSES} pods`)
        : integerFrom(1, text),
  },
  podMaxPids: {
    type: 'number',
    help: 'maximum processes per pod; -1 means no limit',
    storedAs: 'limits',
    parse: (text, { limits }) => ({ ...limits, podProcesses: pidLimitOf(text) }),
  },
  evictionHard: {
    type: 'string',
    argument: 'thresholds',
    help: 'eviction thresholds, such as memory.available<100Mi,nodefs.available<10%',
    storedAs: 'evictionHard',
    parse: parseEvictionThresholds,
  },
  evictionPressureTransitionPeriod: {
    type: 'string',
    argument: 'duration',
    help: 'time before a pressure condition is cleared (default: 5m)',
    storedAs: 'limits',
    parse: (text, { limits }) => ({
      ...limits,
      pressureTransitionMs: parseDuration(text) ?? fail('must be a duration'),
    }),
  },
  systemReserved: {
    type: 'string',
    argument: 'quantities',
    help: 'resources reserved for the system, such as cpu=200m,memory=500Mi,ephemeral-storage=1Gi,pid=1000',
    storedAs: 'reserved',
    parse: (text, { reserved = {} }) => sumReserved(reserved, parseReserved(text)),
  },
  kubeReserved: {
    type: 'string',
    argument: 'quantities',
    help: 'resources reserved for Troupe and the container runtime',
    storedAs: 'reserved',
    parse: (text, { reserved = {} }) => sumReserved(reserved, parseReserved(text)),
  },
  containerLogMaxSize: {
    type: 'string',
    argument: 'quantity',
    help: 'size at which a container log is rotated (default: 10Mi)',
    storedAs: 'limits',
    parse: (text, { limits }) => ({ ...limits, logFileBytes: sizeOf(text) }),
  },
  containerLogMaxFiles: {
    type: 'number',
    help: 'log files to keep per container (default: 5)',
    storedAs: 'limits',
    parse: (text, { limits }) => ({ ...limits, logFiles: integerFrom(2, text) }),
  },
  containerdConfig: {
    type: 'path',
    help: "TOML file with additions to containerd's configuration, such as a further runtime",
    needsPrivateContainerd: true,
    storedAs: 'containerdConfig',
    parse: (file) => readConfigAdditions(file).file,
  },
  privateRegistry: {
    type: 'path',
    help: 'registries.yaml with mirrors, credentials and certificates of registries',
    needsPrivateContainerd: true,
    storedAs: 'registriesFile',
    parse(file, { registryMirrors = {} }) {
      hostsFiles(registryMirrors, readRegistriesFile(file));
      return file;
    },
  },
  pauseImage: {
    type: 'string',
    argument: 'image',
    help: 'image of pod sandboxes (default: a generated one)',
    needsPrivateContainerd: true,
    storedAs: 'sandboxImage',
    parse: fullImageName,
  },
  imageGcHighThreshold: {
    type: 'number',
    argument: 'percent',
    help: 'disk usage that starts image garbage collection (default: 85)',
    storedAs: 'imageThresholds',
    parse: (text) => ({ ...IMAGE_THRESHOLDS, highPercent: percentOf(text) }),
  },
  imageGcLowThreshold: {
    type: 'number',
    argument: 'percent',
    help: 'disk usage at which image garbage collection stops (default: 80)',
    storedAs: 'imageThresholds',
    parse: (text, { imageThresholds = IMAGE_THRESHOLDS }) => ({
      ...imageThresholds,
      lowPercent: percentOf(text),
    }),
  },
  volumeDirectory: {
    type: 'path',
    help: 'directory for new local-path and loop volumes (default: in the state directory)',
    storedAs: 'volumeDirectory',
    parse: (path, { isSimulated, directory }) =>
      isSimulated
        ? fail('the simulated runtime keeps volumes in memory')
        : checkVolumeDirectory(path, directory),
  },
  secretsOnDisk: {
    type: 'boolean',
    help: "save pods' Secrets on the node, unencrypted, for an offline reboot",
    storedAs: 'secretsOnDisk',
    parse: (text) => text === 'true',
  },
  nodeLabel: {
    type: 'list',
    argument: 'key=value',
    help: 'label of the node; may be repeated',
    storedAs: 'nodeLabels',
    parse: (text, { nodeLabels = {} }) => withLabels(nodeLabels, text),
  },
  nodeTaint: {
    type: 'list',
    argument: 'key=value:effect',
    help: 'taint with which a new node registers; may be repeated',
    storedAs: 'nodeTaints',
    parse: (text, { nodeTaints = [] }) => withTaints(nodeTaints, text),
  },
  nodeIp: {
    type: 'string',
    argument: 'address',
    help: 'IP address that the node advertises (default: the address of the default route)',
    storedAs: 'nodeIp',
    parse(address) {
      const problem = nodeIpProblem(address);
      return problem ? fail(problem) : address;
    },
  },
  proxyMode: {
    type: 'string',
    argument: 'mode',
    help: 'Service proxy backend: nftables (default for new nodes), ipvs, or auto, which prefers ipvs',
    storedAs: 'proxy',
    parse: (text) => ({ mode: choiceOf(PROXY_MODES, text) }),
  },
  ipvsScheduler: {
    type: 'string',
    argument: 'name',
    help: `IPVS scheduler: ${SCHEDULERS.join(', ')} (default: rr)`,
    storedAs: 'proxy',
    parse: (text, { proxy }) =>
      proxy?.mode === 'nftables'
        ? fail('the proxy mode nftables has no scheduler')
        : { ...proxy, scheduler: choiceOf(SCHEDULERS, text) },
  },
  disableForwardChain: {
    type: 'boolean',
    help: "do not accept the pods' traffic in a firewall that drops forwarded packets",
    storedAs: 'disableForwardChain',
    parse: (text) => text === 'true',
  },
  metricsPort: {
    type: 'number',
    argument: 'port',
    help: `port for kubelet's metrics; 0 opens none (default for new nodes: ${KUBELET_PORT})`,
    storedAs: 'metricsPort',
    parse: (text, { isSimulated }) =>
      portOf(text) > 0 && isSimulated ? fail('a simulated node opens no port') : portOf(text),
  },
};

export type NodeFlagName = keyof NodeSettings | 'criSocket' | 'disableNetworkPolicy' | 'registryMirror';

/** `startCluster` lacks the first three: it always has a private containerd, and takes `registryMirrors`. */
export const NODE_FLAGS: Readonly<Record<NodeFlagName, Setting>> = {
  criSocket: {
    type: 'string',
    argument: 'path',
    help: 'use an existing CRI runtime and its pod network',
    storedAs: 'criSocket',
    parse: (socket) => socket,
  },
  disableNetworkPolicy: {
    type: 'boolean',
    help: 'leave NetworkPolicies to the pod network of --cri-socket',
    storedAs: 'disableNetworkPolicy',
    parse: (text, { criSocket }) =>
      text === 'true' && criSocket === undefined
        ? fail("it needs --cri-socket, because nothing else enforces policies on Troupe's own pod network")
        : text === 'true',
  },
  registryMirror: {
    type: 'list',
    argument: 'name=url',
    help: "pull a registry's images from this mirror",
    storedAs: 'registryMirrors',
    parse: (text, { registryMirrors }) => ({ ...registryMirrors, ...mirrorOf(text) }),
  },
  ...NODE_SETTINGS,
};

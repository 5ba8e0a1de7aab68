// The CNI setup of one node. Writes the plugin configuration for the node's pod CIDR, and on teardown removes what the
// plugins leave behind: the bridge, IP allocations, host port rules and the IP forwarding setting. It does not allocate
// addresses or route to other nodes.
import { createHash } from 'node:crypto';
import { mkdir, readdir, rm, rmdir, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { runProgram } from '../../messaging/system/programs.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { acquireForwarding, releaseForwarding } from './forwarding.ts';
import { removePortRules } from './port-rules.ts';

/** The maximum length of a network interface name. */
const INTERFACE_NAME_BYTES = 15;
const CONFLIST = '10-troupe.conflist';
/** libcni always caches its results here, regardless of configuration. */
const CNI_CACHE = '/var/lib/cni';

export interface CniOptions {
  /** The node's private CNI directory, which holds the configuration and the IP allocations. */
  readonly directory: string;
  /** Such as `10.244.1.0/24`. */
  readonly podCIDR: string;
  /** At most 15 bytes and unique on this computer: see {@link bridgeName}. */
  readonly bridge: string;
  /** Default 1500. */
  readonly mtu?: number;
}

/** Derives a unique bridge name from a node's directory. */
export function bridgeName(directory: string): string {
  return `troupe${createHash('sha256').update(path.resolve(directory)).digest('hex').slice(0, 9)}`;
}

/** The directory containerd reads the CNI configuration from. */
export function cniConfDir(directory: string): string {
  return path.join(directory, 'net.d');
}

/** The directory where the host-local plugin keeps one file per allocated pod IP. */
export function ipamDir(directory: string, network: string): string {
  return path.join(ipamRoot(directory), network);
}

const ipamRoot = (directory: string) => path.join(directory, 'ipam');

/** No pod of the node may be running. */
export function releaseAllAddresses(directory: string): Promise<void> {
  return rm(ipamRoot(directory), { recursive: true, force: true });
}

/**
 * Writes the configuration, enables IP forwarding and returns the configuration directory. Idempotent. Fails with
 * `SETUP` if the bridge name is invalid.
 */
export async function writeCni(options: CniOptions): Promise<string> {
  checkBridge(options.bridge);
  const confDir = cniConfDir(options.directory);
  await mkdir(confDir, { recursive: true, mode: 0o700 });
  await acquireForwarding(options.bridge);
  const text = `${JSON.stringify(conflist(options), undefined, 2)}\n`;
  await writeFile(path.join(confDir, CONFLIST), text, { mode: 0o600 });
  return confDir;
}

/**
 * Removes what {@link writeCni} and the plugins created. Remove the pods first, or they lose their network. Idempotent.
 */
export async function removeCni(options: Pick<CniOptions, 'directory' | 'bridge'>): Promise<void> {
  checkBridge(options.bridge);
  if (await hasLink(options.bridge)) await mustRun('ip', ['link', 'delete', options.bridge]);
  await removePortRules(options.bridge);
  await removeCniCache(options.bridge);
  await rm(options.directory, { recursive: true, force: true });
  await releaseForwarding(options.bridge);
}

/**
 * The network is named after the bridge, so that its rules and cached results can be distinguished from those of other
 * networks.
 */
function conflist({ directory, podCIDR, bridge, mtu }: CniOptions): unknown {
  return {
    cniVersion: '0.4.0',
    name: bridge,
    plugins: [
      {
        type: 'bridge',
        bridge,
        isGateway: true,
        ipMasq: false,
        hairpinMode: true,
        mtu: mtu ?? 1500,
        ipam: {
          type: 'host-local',
          dataDir: ipamRoot(directory),
          ranges: [[{ subnet: podCIDR }]],
          routes: [{ dst: '0.0.0.0/0' }],
        },
      },
      { type: 'portmap', capabilities: { portMappings: true }, snat: true },
    ],
  };
}

function checkBridge(bridge: string): void {
  if (/^[a-z][a-z0-9-]*$/.test(bridge) && bridge.length <= INTERFACE_NAME_BYTES) return;
  throw new TroupeError(
    'SETUP',
    `${JSON.stringify(bridge)} is not a valid bridge name: use up to ` +
      `${INTERFACE_NAME_BYTES} characters from a-z, 0-9 and '-'.`,
  );
}

async function hasLink(name: string): Promise<boolean> {
  return (await runProgram('ip', ['link', 'show', 'dev', name])).exitCode === 0;
}

/** Removes libcni's cached results for a network. Idempotent. */
export async function removeCniCache(network: string): Promise<void> {
  for (const folder of ['results', 'cache/results']) {
    const results = path.join(CNI_CACHE, folder);
    const names = await readdir(results).catch(() => []);
    for (const name of names) {
      if (!name.startsWith(`${network}-`)) continue;
      // The name is `<network>-<sandbox>-eth0`. The sandbox's loopback interface has a separate result.
      const sandbox = name.slice(network.length + 1, name.lastIndexOf('-'));
      await rm(path.join(results, name));
      await rm(path.join(results, `cni-loopback-${sandbox}-lo`), { force: true });
    }
  }
  // Remove the directories that are now empty, innermost first.
  for (const folder of ['results', 'cache/results', 'cache', '']) {
    await rmdir(path.join(CNI_CACHE, folder)).catch(() => {});
  }
}

async function mustRun(program: string, args: string[]): Promise<void> {
  const { exitCode, stderr } = await runProgram(program, args);
  if (exitCode !== 0) throw new TroupeError('SETUP', `${program} ${args.join(' ')}: ${stderr.trim()}`);
}

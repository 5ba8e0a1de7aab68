// Reads the computer's resolver settings.
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { isOnLoopback, type PodDns, parseResolvConf } from '../../actors/node/agent/pod/dns.ts';
import type { Clock } from '../../messaging/ports.ts';

const RESOLV_CONF = '/etc/resolv.conf';
/** The file in which systemd-resolved lists its upstream servers. */
const UPSTREAM_RESOLV_CONF = '/run/systemd/resolve/resolv.conf';
const HOSTS = '/etc/hosts';
const DOCKER_HOST_NAME = 'host.docker.internal';
const REREAD_MS = 1_000;

/**
 * Returns a function that gives the servers that the computer's own programs ask. A resolver on loopback is among them,
 * since only it knows which names belong to a VPN.
 */
export function computerNameServers(clock: Clock): () => readonly string[] {
  let servers: readonly string[] = [];
  let readAt = Number.NEGATIVE_INFINITY;
  return () => {
    if (clock.monotonic() - readAt >= REREAD_MS) {
      readAt = clock.monotonic();
      servers = read(RESOLV_CONF).servers.filter((server) => isIP(server) !== 0);
    }
    // This is libc's default.
    return servers.length > 0 ? servers : ['127.0.0.1'];
  };
}

/**
 * The addresses of `host.docker.internal` in /etc/hosts, where a container engine on Linux puts that name. Other names,
 * and addresses on loopback, would mean something else in a pod.
 */
export function dockerHostAddresses(name: string, path = HOSTS): string[] {
  if (name !== DOCKER_HOST_NAME) return [];
  return textOf(path)
    .split('\n')
    .map((line) => line.replace(/#.*/, '').trim().split(/\s+/))
    .flatMap(([address = '', ...names]) => (names.includes(name) ? address : []))
    .filter((address) => isIP(address) !== 0 && !/^(127\.|::1$)/.test(address));
}

/** The settings for a pod's resolv.conf. Pods cannot reach a resolver on loopback, so they get its upstream servers. */
export function computerDns(): PodDns {
  const own = read(RESOLV_CONF);
  const upstream = isOnLoopback(own) ? read(UPSTREAM_RESOLV_CONF) : own;
  return upstream.servers.length > 0 ? upstream : own;
}

const read = (path: string): PodDns => parseResolvConf(textOf(path));

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    // libc treats a missing file as an empty one.
    return '';
  }
}

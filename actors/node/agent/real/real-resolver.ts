// Reads the computer's resolver settings for each new pod. Pods cannot reach a resolver on loopback, so its upstream
// servers are used instead.
import { readFileSync } from 'node:fs';
import { type PodDns, parseResolvConf } from '../pod/dns.ts';

const RESOLV_CONF = '/etc/resolv.conf';
/** The file in which systemd-resolved lists its upstream servers. */
const UPSTREAM_RESOLV_CONF = '/run/systemd/resolve/resolv.conf';

export function computerDns(): PodDns {
  const own = read(RESOLV_CONF);
  const isLocal = own.servers.length > 0 && own.servers.every((server) => server.startsWith('127.'));
  const upstream = isLocal ? read(UPSTREAM_RESOLV_CONF) : own;
  return upstream.servers.length > 0 ? upstream : own;
}

function read(path: string): PodDns {
  try {
    return parseResolvConf(readFileSync(path, 'utf8'));
  } catch {
    // Without this file, the computer and its pods resolve names from /etc/hosts only.
    return parseResolvConf('');
  }
}

// Reads the machine's resolver settings for each new pod. Pods cannot reach a resolver on loopback, so its upstream
// servers are used instead.
import { readFileSync } from 'node:fs';
import { type PodDns, parseResolvConf } from '../pod/dns.ts';

const OWN = '/etc/resolv.conf';
/** The file in which systemd-resolved lists its upstream servers. */
const BEHIND = '/run/systemd/resolve/resolv.conf';

export function machineDns(): PodDns {
  const own = read(OWN);
  const isLocal = own.servers.length > 0 && own.servers.every((server) => server.startsWith('127.'));
  const behind = isLocal ? read(BEHIND) : own;
  return behind.servers.length > 0 ? behind : own;
}

function read(path: string): PodDns {
  try {
    return parseResolvConf(readFileSync(path, 'utf8'));
  } catch {
    // Without this file, the machine and its pods resolve names from /etc/hosts only.
    return parseResolvConf('');
  }
}

// The machine's own resolver settings, read anew for each pod. Behind a resolver on loopback, which no pod could reach,
// the servers that it asks are taken instead. Reads only.
import { readFileSync } from 'node:fs';
import { type PodDns, parseResolvConf } from '../pod/dns.ts';

const OWN = '/etc/resolv.conf';
/** Where systemd-resolved writes whom it asks. */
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
    // A machine without one resolves by /etc/hosts alone; so do its pods.
    return parseResolvConf('');
  }
}

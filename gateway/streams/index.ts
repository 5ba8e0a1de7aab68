// Streams for Kubernetes clients: logs, exec, attach and port-forward, and the upgraded connections that carry them.

export { serveLogs } from './logs.ts';
export { serveUpgrade } from './serve-upgrade.ts';
export { Upgrade } from './upgrade.ts';

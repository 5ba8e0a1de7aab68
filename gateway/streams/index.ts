// Pod streams for Kubernetes clients: logs over HTTP, and exec, attach and port-forward over upgraded connections.

export { serveLogs } from './logs.ts';
export { serveUpgrade } from './serve-upgrade.ts';
export { refuseUpgrade } from './upgrade.ts';

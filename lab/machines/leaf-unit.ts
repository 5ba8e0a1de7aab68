// The leaf node of a lab machine: a nats-server that links to the lab's servers with the credential of the machine's
// node. It starts once the node has joined and saved that credential.
import { join } from 'node:path';
import { findServer, writePrivate } from '../../daemon/nats-server/index.ts';
import { OWN_MAX_PAYLOAD_BYTES } from '../../messaging/checks.ts';
import { type LabPlan, LEAFNODE_PORT, labPaths } from './plan.ts';

/** Not the usual client port, which a nats-server on a shared machine has. */
const LEAF_ADDRESS = '127.0.0.1:4223';
export const LEAF_URL = `nats://${LEAF_ADDRESS}`;
const AFTER_FILE = 'until [ -s "$0" ]; do sleep 0.1; done; exec "$@"';

/** Writes the server's configuration, and returns its command line. */
export function leafUnit(plan: LabPlan, name: string): string[] {
  const fileOf = (file: string) => join(labPaths(plan.directory).machine(name), file);
  const servers = plan.machines.filter(({ roles }) => roles.includes('nats'));
  const remote = {
    urls: servers.map(({ address }) => `tls://${address}:${LEAFNODE_PORT}`),
    credentials: fileOf('node.creds'),
    tls: { ca_file: fileOf('node-ca.crt') },
  };
  const configuration = {
    server_name: `leaf-${name}`,
    listen: LEAF_ADDRESS,
    max_payload: OWN_MAX_PAYLOAD_BYTES,
    ping_interval: '5s',
    leafnodes: { remotes: [remote] },
  };
  writePrivate(fileOf('leaf.conf'), JSON.stringify(configuration, null, 2));
  const server = [plan.natsServer ?? findServer(process.env), '--config', fileOf('leaf.conf')];
  return ['sh', '-c', AFTER_FILE, remote.tls.ca_file, ...server];
}

// The nats-server for specs of NATS clusters: $NATS_SERVER, else the newer one that `npm run test:system` installed,
// else the machine's own, which can lose acknowledged writes when its peers are partitioned.
import { existsSync } from 'node:fs';
import path from 'node:path';
import { findServer } from '../../daemon/nats-server/index.ts';

const INSTALLED = path.join(__dirname, '../../node_modules/.cache/nats-server');

/** Environment variables that select this binary for servers and for the compiled command. */
export const newerServer = {
  // Looked up on use: the in-memory specs import this file on machines that have no nats-server.
  get NATS_SERVER(): string {
    return process.env.NATS_SERVER || (existsSync(INSTALLED) ? INSTALLED : findServer(process.env));
  },
};

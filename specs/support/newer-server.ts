// Which nats-server specs of clusters run: what NATS_SERVER names, else the newer one that `npm run test:system` has brought, else
// the machine's own, which may lose acknowledged writes when its neighbours are cut off.
import { existsSync } from 'node:fs';
import path from 'node:path';
import { findServer } from '../../daemon/nats-server/index.ts';

const BROUGHT = path.join(__dirname, '../../node_modules/.cache/nats-server');

/** The environment in which servers and the compiled command find it. */
export const newerServer = {
  // Looked up on use: the in-memory specs import this file on machines that have no nats-server.
  get NATS_SERVER(): string {
    return process.env.NATS_SERVER || (existsSync(BROUGHT) ? BROUGHT : findServer(process.env));
  },
};

// Which nats-server specs of clusters run: what NATS_SERVER names, else the newer one that `npm test` has brought, else
// the machine's own, which may lose acknowledged writes when its neighbours are cut off.
import { existsSync } from 'node:fs';
import path from 'node:path';
import { findServer } from '../../daemon/nats-server/index.ts';

const BROUGHT = path.join(__dirname, '../../node_modules/.cache/nats-server');

/** The environment in which servers and the compiled command find it. */
export const newerServer = {
  NATS_SERVER: process.env.NATS_SERVER || (existsSync(BROUGHT) ? BROUGHT : findServer(process.env)),
};

// The files of a node that is becoming a member. They are all in the server's directory, so the node's own stay as they
// are until its server has joined the others.
import { readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { writeDurably } from '../../messaging/nats-server/durable-file.ts';
import { orElse } from '../../schemas/errors.ts';
import { serverPaths } from '../nats-server/index.ts';
import { type ClusterPlan, readPlan, type StateDirectory } from '../state/state-directory.ts';
import { removeIfEmpty, stateFiles } from '../state/state-files.ts';
import { membershipPath } from './list.ts';

const pendingPath = ({ nats }: StateDirectory): string => join(nats, 'promotion.json');

/** The plan of the member. While it exists, the other members may need this server, so each supervisor starts it. */
export function pendingPlan(paths: StateDirectory): ClusterPlan | undefined {
  return orElse(undefined, () => JSON.parse(readFileSync(pendingPath(paths), 'utf8')) as ClusterPlan);
}

export function savePendingPlan(paths: StateDirectory, plan: ClusterPlan): Promise<void> {
  return writeDurably(pendingPath(paths), `${JSON.stringify(plan, null, 2)}\n`);
}

export function removePendingPlan(paths: StateDirectory): Promise<void> {
  return rm(pendingPath(paths), { force: true });
}

/** Erases the cluster's keys and the replica. The keys go last, because they identify the other files as Troupe's. */
export async function removeServerFiles(paths: StateDirectory): Promise<void> {
  const { seeds } = serverPaths(paths.nats);
  const files = stateFiles(paths.directory, readPlan(paths))
    .managed.filter((path) => path.startsWith('nats/'))
    .map((path) => join(paths.directory, path));
  if (files.length === 0) return;
  const last = [pendingPath(paths), seeds];
  for (const path of [membershipPath(paths.nats), ...files.filter((one) => !last.includes(one)), ...last])
    await rm(path, { recursive: true, force: true });
  await removeIfEmpty(paths.nats);
}

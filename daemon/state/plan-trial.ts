// A new plan is on trial until its processes have started. They read it from up.json, so the files that it replaces are
// kept in one other file. While that exists, the previous plan is the one that counts.
import { readFileSync, rmSync } from 'node:fs';
import { join, relative } from 'node:path';
import { serverPaths } from '../../messaging/nats-server/configuration.ts';
import { syncPath, writeDurablySync } from '../../messaging/nats-server/durable-file.ts';
import { currentPlan } from '../../migrations/state-directory/plan.ts';
import { orElse } from '../../schemas/errors.ts';
import { type ClusterPlan, readPlan, type StateDirectory, writePlan } from './state-directory.ts';

/** The text of each file by its relative path, or null for one that did not exist. */
type SavedFiles = Record<string, string | null>;

function savedFiles({ previousPlan }: StateDirectory): SavedFiles | undefined {
  return orElse(undefined, () => JSON.parse(readFileSync(previousPlan, 'utf8')) as SavedFiles);
}

export const isOnTrial = (paths: StateDirectory): boolean => savedFiles(paths) !== undefined;

/** Like `readPlan`, but ignores a plan that is on trial. */
export function committedPlan(paths: StateDirectory): ClusterPlan | undefined {
  const plan = readPlan(paths);
  const text = plan && savedFiles(paths)?.[relative(paths.directory, paths.plan)];
  return text ? currentPlan(JSON.parse(text) as ClusterPlan, paths.directory) : plan;
}

export function beginTrial(paths: StateDirectory, plan: ClusterPlan): void {
  const contexts = [paths.context, paths.contextOf('host'), paths.contextOf('node')];
  const files = [paths.plan, serverPaths(paths.nats).remembered, ...contexts].map((path) => [
    relative(paths.directory, path),
    orElse(null, () => readFileSync(path, 'utf8')),
  ]);
  writeDurablySync(paths.previousPlan, JSON.stringify(Object.fromEntries(files)));
  writePlan(paths, plan);
}

/** Brings back the previous plan, the context files, and the port of nats-server. */
export function restorePrevious(paths: StateDirectory): void {
  for (const [name, text] of Object.entries(savedFiles(paths) ?? {})) {
    const path = join(paths.directory, name);
    if (text === null) rmSync(path, { force: true });
    else if (text !== orElse(null, () => readFileSync(path, 'utf8'))) writeDurablySync(path, text);
  }
}

/** Makes the plan in up.json final. */
export async function endTrial({ directory, previousPlan }: StateDirectory): Promise<void> {
  rmSync(previousPlan, { force: true });
  await syncPath(directory);
}

// COMPAT(0.3.0): the names that the context fields of a CronJob had before record version 3. The CronJob uses only
// public exports, and `renameFields` is not one.
import type { RecordUpgrade } from '../../runtime/index.ts';
import type { CronContext } from './plan.ts';

const NEW_NAMES = new Map<string, keyof CronContext>([
  ['making', 'jobToCreate'],
  ['madeFor', 'lastScheduledAt'],
  ['ending', 'jobsToDelete'],
  ['wokenAt', 'timerFiredAt'],
  ['seenAt', 'viewRevision'],
]);
const FORMER_NAMES = new Map<string, string>([...NEW_NAMES].map(([former, name]) => [name, former]));

function renamed(context: object, names: ReadonlyMap<string, string>) {
  return Object.fromEntries(Object.entries(context).map(([name, value]) => [names.get(name) ?? name, value]));
}

export function withCurrentNames(context: object): CronContext {
  return renamed(context, NEW_NAMES) as CronContext;
}

export const cronJobFields: RecordUpgrade = {
  up: ({ object, actor }) => ({ object, actor: { ...actor, context: renamed(actor.context, NEW_NAMES) } }),
  down: ({ object, actor }) => ({
    object,
    actor: { ...actor, context: renamed(actor.context, FORMER_NAMES) },
  }),
};

// `troupe actor retry`, `cancel` and `erase`.
import { TroupeError } from '../../schemas/errors.ts';
import type { CommandDefinition } from '../command.ts';
import { counted, PAST_TENSE } from './progress.ts';
import { declareTargets, hasSelection, runOnSelection, type SelectionFlags } from './selection.ts';
import { actorTarget } from './target.ts';

const DRY_RUN = 'print what would be affected, and change nothing';

function repair(
  verb: 'retry' | 'cancel',
  description: string,
  examples: string[],
): CommandDefinition<SelectionFlags> {
  return {
    declare: (command) =>
      declareTargets(command.description(description).option('--dry-run', DRY_RUN)).addHelpText(
        'after',
        ['', 'Examples:', ...examples].join('\n'),
      ),
    async run(session, args, flags) {
      if (hasSelection(verb, flags, ['dryRun'])) return runOnSelection(session, { verb, args }, flags);
      const { actor, label } = await actorTarget(session, verb, args);
      const { work, messages, skipped } = await actor[verb]({ dryRun: flags.dryRun });
      const counts = [counted(work, 'failure'), ...(verb === 'retry' ? [counted(messages, 'message')] : [])];
      const result =
        work + messages > 0 ? `${PAST_TENSE[verb]}: ${counts.join(', ')}` : `has nothing to ${verb}`;
      session.print(`${label} ${result}${flags.dryRun ? ' (dry run)' : ''}`);
      if (verb === 'cancel' && work === 0)
        session.warn('Work that hangs can be cancelled after five minutes.');
      if (verb === 'retry' && work + messages + skipped === 0 && (await isRunning(actor)))
        session.warn('Work that keeps failing or hangs can be retried after five minutes.');
      if (skipped > 0)
        session.warn(
          `Warning: skipped ${counted(skipped, 'dead letter')}; ` +
            `"troupe actor redeliver -n ${session.namespace}" lists them`,
        );
      return 0;
    },
  };
}

export const retry = repair('retry', 'Continue failed work, and redeliver dead letters in their order', [
  '  # Count the actors and messages of one cause',
  '  troupe actor retry orders --cause 8fe7f59f --dry-run',
  '',
  '  # Retry all that has failed in a kind, 50 actors a second',
  '  troupe actor retry orders --all --rate 50',
]);

export const cancel = repair('cancel', 'Give up failed work; dead letters are kept', [
  '  # An invocation takes its onError, and the call of a handler fails',
  '  troupe actor cancel order/o1',
]);

export const erase: CommandDefinition<SelectionFlags & { readonly ignoreNotFound?: boolean }> = {
  declare: (command) =>
    declareTargets(
      command
        .description('Remove an actor with its history, log, stored replies, facts and dead letters')
        .option('--ignore-not-found', 'exit with 0 when nothing of the actor is found'),
    ),
  async run(session, args, { ignoreNotFound, ...flags }) {
    if (hasSelection('erase', flags)) return runOnSelection(session, { verb: 'erase', args }, flags);
    const { actor, label } = await actorTarget(session, 'erase', args);
    if (await actor.erase()) session.print(`${label} erased`);
    else if (!ignoreNotFound)
      throw new TroupeError(
        'NOT_FOUND',
        `${label} not found: it has no record, history or dead letter to erase`,
      );
    return 0;
  },
};

/** Whether a handler runs, or waits for its next attempt. It only decides a hint, so it never rejects. */
async function isRunning(actor: { get(): Promise<{ readonly status?: unknown }> }): Promise<boolean> {
  const object = await actor.get().catch(() => undefined);
  return Object(object?.status).phase === 'running';
}

// `troupe actor pause`, `resume`, `edit` and `delete`. They also work while no replica of the service runs.
import type { ActorEdit } from '../../messaging/actor-operations.ts';
import { HEADER } from '../../messaging/envelope.ts';
import { taggedJson } from '../../schemas/custom/tagged-values.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { documentText, parseOutputFormat } from '../print/output.ts';
import { declareTargets, hasSelection, runOnSelection, type SelectionFlags } from './selection.ts';
import { actorTarget, parseJsonArgument } from './target.ts';

function toggle(verb: 'pause' | 'resume', description: string): CommandDefinition<SelectionFlags> {
  return {
    declare: (command) => declareTargets(command.description(description)),
    async run(session, args, flags) {
      if (hasSelection(verb, flags)) return runOnSelection(session, { verb, args }, flags);
      const { actor, label } = await actorTarget(session, verb, args);
      await actor[verb]();
      session.print(`${label} ${verb}d`);
      return 0;
    },
  };
}

export const pause = toggle('pause', 'Stop the steps of an actor; its messages, timers and results wait');
export const resume = toggle('resume', 'Continue a paused actor');

interface EditFlags extends SelectionFlags {
  readonly state?: string;
  readonly patch?: string;
  readonly revision?: string;
}

export const edit: CommandDefinition<EditFlags> = {
  declare: (command) =>
    declareTargets(
      command
        .description('Change the stored state or context of an actor')
        .option('--state <path>', 'the state to continue in, such as shipping.packed')
        .option('-p, --patch <json>', 'JSON merge patch of the context')
        .option('--revision <number>', 'edit only if the actor is at this revision')
        .option(
          '--dry-run',
          'print the resulting state, context and revision, or the number of selected actors',
        )
        .option(
          '-o, --output <format>',
          'print the resulting state and context, or the counts: json or yaml',
        ),
    ).addHelpText(
      'after',
      [
        '',
        'Examples:',
        '  # Show the stored state and context',
        '  troupe actor edit booking/b1 --dry-run',
        '',
        '  # Continue in another state, with a corrected field',
        `  troupe actor edit booking/b1 --state held --patch '{"cents":1200}'`,
      ].join('\n'),
    ),
  async run(session, args, flags) {
    const { state, patch, revision, dryRun, output } = flags;
    const format = parseOutputFormat(output, ['json', 'yaml'] as const) ?? (dryRun && 'yaml');
    if (state === undefined && patch === undefined && !dryRun)
      throw new UsageError('must specify --state, --patch or --dry-run', 'actor edit');
    if (revision !== undefined && !/^\d{1,16}$/.test(revision))
      throw new UsageError(`invalid argument "${revision}" for "--revision" flag`, 'actor edit');
    // The API would take null for no patch.
    const context = patch === undefined ? undefined : (parseJsonArgument('--patch', patch) ?? false);
    const change = { state, context, revision: revision && Number(revision) } as ActorEdit;
    if (hasSelection('edit', flags, ['dryRun', 'output']))
      return runOnSelection(session, { verb: 'edit', args, body: change }, flags);
    const { id, label } = await actorTarget(session, 'edit', args);
    const { raw } = await session.client();
    const { value, headers } = await raw.ask('edit', id, { body: taggedJson(change), options: { dryRun } });
    if (format) session.io.stdout.write(documentText(value, format));
    else session.print(`${label} ${headers[HEADER.result] === 'unchanged' ? 'unchanged' : 'edited'}`);
    return 0;
  },
};

export const remove: CommandDefinition<SelectionFlags & { readonly force?: boolean }> = {
  declare: (command) =>
    declareTargets(command.description('Delete an actor')).option(
      '--force',
      'remove it at once, without its machine, finalizers, admission or outbox',
    ),
  async run(session, args, flags) {
    const { force } = flags;
    if (hasSelection('delete', flags))
      return runOnSelection(session, { verb: force ? 'forcedelete' : 'delete', args }, flags);
    const { actor, label } = await actorTarget(session, 'delete', args);
    try {
      await (force ? actor.forceDelete() : actor.delete());
    } catch (error) {
      if (!force && hasCode(error, 'NO_HOST', 'QUARANTINED', 'UNAVAILABLE'))
        session.warn('To remove the actor without running its machine, use --force.');
      throw error;
    }
    session.print(`${label} ${force ? 'force deleted' : 'deleted'}`);
    return 0;
  },
};

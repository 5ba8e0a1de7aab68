// `troupe actor send`: sends an event to an actor, and prints its reply.
import { type CommandDefinition, collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';
import { documentText, parseOutputFormat } from '../print/output.ts';
import { parseDuration } from '../print/time.ts';
import { declareTargets, hasSelection, runOnSelection, type SelectionFlags } from './selection.ts';
import { actorTarget, parseJsonArgument } from './target.ts';

interface SendFlags extends SelectionFlags {
  readonly until?: string[];
  readonly timeout?: string;
  readonly requestId?: string;
}

export const send: CommandDefinition<SendFlags> = {
  declare: (command) =>
    declareTargets(
      command
        .description('Send an event to an actor')
        .option('--until <state>', 'wait until the actor reaches this state; repeatable', collectRepeated)
        .option('--timeout <duration>', 'maximum time to wait for --until (default: 1m)')
        .option('--request-id <id>', 'idempotency key: a repeated command gets the first outcome')
        .option('-o, --output <format>', 'print the reply, the object or the counts: json or yaml'),
      '(TYPE | JSON)',
    ).addHelpText(
      'after',
      [
        '',
        'Examples:',
        '  # Send an event that has no fields',
        '  troupe actor send order/second cancel',
        '',
        '  # Wait for the result',
        `  troupe actor send booking b1 '{"type":"pay","card":"4242"}' --until paid -o yaml`,
        '',
        '  # Send it to every booking in a state',
        '  troupe actor send bookings --field-selector state=held release',
      ].join('\n'),
    ),
  async run(session, args, flags) {
    const { until, timeout, requestId, output } = flags;
    if (hasSelection('send', flags, ['output'])) {
      if ((until ?? timeout ?? requestId) !== undefined)
        throw new UsageError('--until, --timeout and --request-id apply to one actor only', 'actor send');
      if (args.length < 2) throw new UsageError('expected a kind and an event', 'actor send');
      const body = parseEvent(args.at(-1)!);
      return runOnSelection(session, { verb: 'send', args: args.slice(0, -1), body }, flags);
    }
    const format = parseOutputFormat(output, ['json', 'yaml'] as const);
    const withinMs = timeout === undefined ? undefined : parseDuration(timeout);
    if (timeout !== undefined && !(withinMs && until))
      throw new UsageError('--timeout needs --until, and a duration such as 30s', 'actor send');
    const { actor, label, rest } = await actorTarget(session, 'send', args, 1);
    const event = parseEvent(rest[0]!);
    const reply = await actor.ask(event, { requestId, ...(until && { until, withinMs }) });
    if (format) session.io.stdout.write(documentText(reply ?? null, format, true));
    else session.print(`${label} ${until ? `reached ${until.join(' or ')}` : `handled ${event.type}`}`);
    return 0;
  },
};

function parseEvent(argument: string): { readonly type: string } {
  const text = argument.trim();
  return /^[{[]/.test(text) ? (parseJsonArgument('the event', text) as { type: string }) : { type: text };
}

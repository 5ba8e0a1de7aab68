// `troupe actor redeliver`: lists the dead letters of a namespace, or sends some of them again.

import { storagePlural } from '../../schemas/custom/custom-kind.ts';
import { type DeadLetter, deadLetterKind } from '../../schemas/dead-letter.ts';
import { hasCode, orElse } from '../../schemas/errors.ts';
import { exactPlural } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { CommandDefinition } from '../command.ts';
import { AlreadyReportedError, errorText, UsageError } from '../errors.ts';
import { Table } from '../print/table.ts';
import type { Session } from '../session.ts';

interface RedeliverFlags {
  readonly all?: boolean;
  readonly fieldSelector?: string;
}

export const redeliver: CommandDefinition<RedeliverFlags> = {
  declare: (command) =>
    command
      .description('List dead letters, or send them again')
      .argument('[names...]')
      .usage('[NAME... | --all] [options]')
      .option('--all', 'send every listed dead letter again, oldest first')
      .option('--field-selector <fields>', 'field selector, such as spec.code=STEP_FAILED')
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # List the dead letters of the namespace',
          '  troupe actor redeliver',
          '',
          '  # Send those of one actor again',
          '  troupe actor redeliver --all --field-selector spec.receiver.name=b1',
        ].join('\n'),
      ),
  async run(session, names, { all, fieldSelector }) {
    if (names.length > 0 && (all || fieldSelector !== undefined))
      throw new UsageError('give names, or --all and --field-selector, but not both', 'actor redeliver');
    if (names.length > 0) return redeliverEach(session, names);
    const { namespace } = session;
    const { items } = await (await session.client()).list(exactPlural(deadLetterKind), {
      namespace,
      fieldSelector,
    });
    const letters = (items as DeadLetter[]).filter(({ spec }) => !spec?.partOf).sort(oldestFirst);
    if (letters.length === 0) session.io.stderr.write(`No dead letters found in ${namespace} namespace.\n`);
    else if (all) await redeliverEach(session, await permitted(session, letters));
    else printLetters(session, letters);
  },
};

/** A timestamp has whole seconds, so the revision orders those of one second. */
function oldestFirst({ metadata: left }: DeadLetter, { metadata: right }: DeadLetter): number {
  const byTime = Date.parse(left.creationTimestamp!) - Date.parse(right.creationTimestamp!);
  return byTime || Number(left.resourceVersion) - Number(right.resourceVersion);
}

async function permitted(session: Session, letters: readonly DeadLetter[]): Promise<string[]> {
  const names: string[] = [];
  for (const letter of letters) {
    const reason = await reasonToSkip(session, letter);
    if (reason) session.warn(`Warning: skipped ${letter.metadata.name}, ${reason}`);
    else names.push(letter.metadata.name);
  }
  return names;
}

async function reasonToSkip(session: Session, { spec }: DeadLetter): Promise<string | undefined> {
  const { review, code, final, run, receiver } = spec ?? {};
  if (review) return 'which is only listed for review';
  if (code === 'FORBIDDEN') return 'which its sender was forbidden to send; name it to send it';
  if (!run || !receiver) return undefined;
  if (code === 'UNREACHABLE' && final === 'Reported')
    return 'which a deletion has stopped; name it to send it';
  const { uid, hadState, stateDigest } = orElse({}, () => JSON.parse(run) ?? {});
  if (!hadState && !stateDigest) return undefined;
  const id = {
    plural: storagePlural(receiver.kind),
    namespace: receiver.namespace ?? '',
    name: receiver.name,
  };
  try {
    const { value } = await (await session.client()).raw.ask('get', id);
    if ((value as KubeObject).metadata.uid === uid) return undefined;
  } catch (error) {
    if (!hasCode(error, 'NOT_FOUND', 'FORBIDDEN')) throw error;
    if (!hadState || error.code === 'FORBIDDEN') return undefined;
  }
  return 'which has started from the state of an actor that is gone; restore that state, and name it to send it';
}

async function redeliverEach(session: Session, names: readonly string[]): Promise<void> {
  const client = await session.client();
  let hasFailed = false;
  for (const given of names) {
    const name = given.replace(/^deadletters?(\.messaging\.troupe\.dev)?\//, '');
    try {
      await client.redeliver(`${session.namespace}/${name}`);
      session.print(`deadletter.messaging.troupe.dev/${name} redelivered`);
    } catch (error) {
      // The later ones must not overtake a message that may still be applied.
      if (hasCode(error, 'TIMEOUT', 'UNAVAILABLE')) throw error;
      session.warn(`${name}: ${errorText(error)}`);
      hasFailed = true;
    }
  }
  if (hasFailed) throw new AlreadyReportedError();
}

function printLetters(session: Session, letters: readonly DeadLetter[]): void {
  const columns = deadLetterKind.columns!.map((column) => ({
    ...column,
    header: column.header.toUpperCase(),
  }));
  session.io.stdout.write(new Table({ columns }).rows(letters, session.clock.now()));
}

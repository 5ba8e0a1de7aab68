// Prints the progress of a bulk operation on standard error, and its result on standard output.
import type { BulkProgress } from '../../client/bulk-operations.ts';
import { type BulkVerb, doneCount } from '../../schemas/bulk-operation.ts';
import { documentText, parseOutputFormat } from '../print/output.ts';
import type { Session } from '../session.ts';

const PROGRESS_MS = { terminal: 1_000, other: 10_000 };

export const PAST_TENSE: Readonly<Record<BulkVerb, string>> = {
  retry: 'retried',
  cancel: 'cancelled',
  edit: 'edited',
  send: 'handled the event',
  pause: 'paused',
  resume: 'resumed',
  delete: 'deleted',
  forcedelete: 'force deleted',
  erase: 'erased',
};

const numberText = (count: number) => count.toLocaleString('en-US');

/** Such as `1,100 messages`. */
export function counted(count: number, noun: string): string {
  return `${numberText(count)} ${noun}${count === 1 ? '' : 's'}`;
}

interface Report {
  readonly verb: BulkVerb;
  readonly dryRun: boolean | undefined;
  readonly output: string | undefined;
}

/** Reports on the operation that `follow` awaits. Resolves to the exit code, which is 0 only if it has succeeded. */
export async function reported(
  session: Session,
  { verb, dryRun, output }: Report,
  follow: (onProgress: (progress: BulkProgress) => void) => Promise<BulkProgress>,
): Promise<number> {
  const format = parseOutputFormat(output, ['json', 'yaml'] as const);
  const everyMs = session.io.stderr.isTty ? PROGRESS_MS.terminal : PROGRESS_MS.other;
  let printedAt = session.clock.monotonic();
  let name: string | undefined;
  const onProgress = (progress: BulkProgress) => {
    if (name === undefined && !dryRun) session.warn(`Following bulkoperation/${progress.name}`);
    name = progress.name;
    const nowMs = session.clock.monotonic();
    if (progress.phase !== 'Running' || dryRun || nowMs - printedAt < everyMs) return;
    printedAt = nowMs;
    const failed = progress.failed > 0 ? `, ${numberText(progress.failed)} failed` : '';
    session.warn(`${numberText(doneCount(progress))} of ${counted(progress.actors, 'actor')}${failed}`);
  };
  const result = await follow(onProgress).catch((error: unknown) => {
    const command = `troupe actor bulk ${name} -n ${session.namespace}`;
    if (name && !dryRun)
      session.warn(`"${command}" follows the operation again, and with --cancel stops it.`);
    throw error;
  });
  if (format) session.io.stdout.write(documentText(result, format));
  else session.print(summaryOf(verb, result, dryRun));
  printProblems(session, result);
  const advice = dryRun ? undefined : adviceFor(verb, result);
  if (advice) session.warn(advice);
  return result.phase === 'Succeeded' ? 0 : 1;
}

function summaryOf(verb: BulkVerb, result: BulkProgress, dryRun = false): string {
  const { actors, messages, succeeded, unchanged, skipped, failed, unconfirmed = 0 } = result;
  const selected = counted(actors, 'actor') + (verb === 'retry' ? `, ${counted(messages, 'message')}` : '');
  if (dryRun || actors === 0) return selected;
  const others = Object.entries({
    'accepted it without a result yet': unconfirmed,
    unchanged,
    skipped,
    failed,
    'not reached': actors - doneCount(result),
  });
  const parts = [
    [PAST_TENSE[verb], succeeded - unconfirmed] as const,
    ...others.filter(([, count]) => count > 0),
  ];
  return `${selected}: ${parts.map(([word, count]) => `${numberText(count)} ${word}`).join(', ')}`;
}

function adviceFor(verb: BulkVerb, { actors, unchanged, failures }: BulkProgress): string | undefined {
  if (verb === 'send' && failures.some(({ code }) => code === 'STEP_FAILED'))
    return 'A call whose handler or mutation has thrown is kept for "troupe actor retry", so do not send it again.';
  if (verb === 'edit' && actors > 0 && unchanged === actors) return 'The patch has changed nothing.';
  return undefined;
}

function printProblems(session: Session, { phase, message, failed, failures }: BulkProgress): void {
  for (const { namespace = session.namespace, name, message: text } of failures)
    session.warn(`${namespace === session.namespace ? '' : `${namespace}/`}${name}: ${text.split('\n')[0]}`);
  if (failed > failures.length) session.warn(`and ${numberText(failed - failures.length)} more`);
  if (phase === 'Cancelled') session.warn('The operation was cancelled.');
  else if (message !== undefined) session.warn(`The operation was aborted: ${message}`);
}

// `troupe actor failures`: lists the failed work of users' kinds by cause, each with the command to run next.

import { type Failure, findFailures, usersKinds } from '../../client/failures.ts';
import { humanDuration } from '../../schemas/columns/age.ts';
import { callText, failureHeading, impactText } from '../../schemas/custom/failure-text.ts';
import { CAUSE_ID } from '../../schemas/custom/failures.ts';
import { readableError } from '../../schemas/custom/work-names.ts';
import type { Kind } from '../../schemas/kind.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { documentText, parseOutputFormat } from '../print/output.ts';
import { oneLine } from '../print/table.ts';
import { resolveKindName } from '../resources.ts';
import type { Session } from '../session.ts';

interface FailuresFlags {
  readonly allNamespaces?: boolean;
  readonly cause?: string;
  readonly output?: string;
}

/** Of each stack, unless one cause is asked for. */
const FRAMES = 3;

export const failures: CommandDefinition<FailuresFlags> = {
  declare: (command) =>
    command
      .description('List failed work by kind and cause, with the command that repairs it')
      .argument('[kind]', 'default: all of your kinds')
      .option('--cause <id>', 'show only this cause, with its whole stack')
      .option('-A, --all-namespaces', 'list the failures of all namespaces')
      .option('-o, --output <format>', 'output format: json or yaml'),
  async run(session, words, { allNamespaces, cause, output }) {
    const format = parseOutputFormat(output, ['json', 'yaml'] as const);
    if (cause !== undefined && !CAUSE_ID.test(cause))
      throw new UsageError('--cause must be the ID of a cause: 8 hexadecimal digits', 'actor failures');
    const [named] = words.length > 0 ? await actorKindsNamed(session, words, 'actor failures') : [];
    const namespace = allNamespaces ? undefined : session.namespace;
    let code = 0;
    const items = await findFailures(await session.client(), named, { cause, namespace }, (error) => {
      session.warn(`Error from server (Forbidden): ${error.message}`);
      code = 1;
    });
    const block = (one: Failure) => formatFailure(one, session.clock.now(), cause ? Infinity : FRAMES);
    if (format) session.io.stdout.write(documentText({ items }, format));
    else if (items.length > 0) session.io.stdout.write(items.map(block).join('\n'));
    else if (code === 0) session.warn(`No failures found${namespace ? ` in ${namespace} namespace` : ''}.`);
    return code;
  },
};

/** Without `words`, all kinds from `defineKind`. */
export async function actorKindsNamed(
  session: Session,
  words: readonly string[],
  command: string,
): Promise<Kind[]> {
  const table = await (await session.client()).kinds.refresh();
  const named = words.map((word) => resolveKindName(word, table));
  const other = named.find((kind) => !kind.isSelectableByState);
  if (other) throw new UsageError(`${other.singular} is not a kind from defineKind`, command);
  return named.length > 0 ? [...new Set(named)] : usersKinds(table);
}

function formatFailure(failure: Failure, nowMs: number, maxFrames: number): string {
  const {
    cause,
    kind,
    message,
    stack = '',
    release,
    firstSeen,
    lastSeen,
    samples,
    actors,
    command,
  } = failure;
  const ago = (time: string) => `${humanDuration(nowMs - Date.parse(time))} ago`;
  const frames = stack.split('\n').flatMap((line) => line.trim() || []);
  const ids = samples.map(({ id }) => id).concat(actors > samples.length ? '...' : []);
  const calls = (failure.calls ?? []).map((call) => `${callText(call)} (${call.message ?? call.outcome})`);
  const rows: [label: string, text: string | undefined][] = [
    ['Error:', readableError(message)],
    ...frames.slice(0, maxFrames).map((frame): [string, string] => ['', `  ${frame}`]),
    ['Calls:', calls.concat(failure.moreCalls ? `${failure.moreCalls} more` : []).join(', ')],
    ['Seen:', firstSeen && lastSeen && `first ${ago(firstSeen)}, last ${ago(lastSeen)}`],
    ['Release:', release],
    ['Actors:', ids.join(', ')],
    // No command starts a replica, and the message says what does.
    ['Next:', failure.sort === 'unserved' ? undefined : command],
  ];
  const lines = [
    `${cause}  ${kind.split('.')[0]}: ${failureHeading(failure)} (${impactText(failure)})`,
    ...rows.flatMap(([label, text]) => (text ? `  ${label.padEnd(10)}${text}` : [])),
  ];
  return lines.map((line) => `${oneLine(line)}\n`).join('');
}

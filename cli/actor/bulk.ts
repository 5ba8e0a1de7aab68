// `troupe actor bulk`: lists the bulk operations of a namespace, or follows or cancels one.
import {
  bulkOperationId,
  cancelOperation,
  followOperation,
  getOperation,
} from '../../client/bulk-operations.ts';
import { bulkOperationKind } from '../../schemas/bulk-operation.ts';
import { exactPlural } from '../../schemas/kinds.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { documentText, listOf, parseOutputFormat } from '../print/output.ts';
import { Table } from '../print/table.ts';
import type { Session } from '../session.ts';
import { reported } from './progress.ts';

interface BulkFlags {
  readonly cancel?: boolean;
  readonly output?: string;
}

export const bulk: CommandDefinition<BulkFlags> = {
  declare: (command) =>
    command
      .description('List the operations on selected actors, or follow or cancel one')
      .argument('[name]')
      .option('--cancel', 'stop the operation; what it has applied is not undone')
      .option('-o, --output <format>', 'output format: json or yaml'),
  async run(session, [given, ...others], { cancel, output }) {
    if (others.length > 0 || (cancel && !given))
      throw new UsageError('expected the name of one operation', 'actor bulk');
    if (given === undefined) return listOperations(session, output);
    const name = given.replace(/^bulkoperations?(\.messaging\.troupe\.dev)?\//, '');
    const id = bulkOperationId(session.namespace, name);
    const { requester } = (await session.client()).raw;
    const { verb, dryRun } = (await getOperation(requester, id)).spec!;
    const code = await reported(session, { verb, dryRun, output }, async (onProgress) => {
      if (cancel) await cancelOperation(requester, id);
      return followOperation(requester, id, { onProgress });
    });
    return cancel ? 0 : code;
  },
};

async function listOperations(session: Session, output: string | undefined): Promise<number> {
  const format = parseOutputFormat(output, ['json', 'yaml'] as const);
  const { namespace } = session;
  const { items } = await (await session.client()).list(exactPlural(bulkOperationKind), { namespace });
  items.sort((left, right) =>
    left.metadata.creationTimestamp!.localeCompare(right.metadata.creationTimestamp!),
  );
  const columns = bulkOperationKind.columns!.map((one) => ({ ...one, header: one.header.toUpperCase() }));
  if (format) session.io.stdout.write(documentText(listOf(items), format));
  else if (items.length === 0) session.warn(`No bulk operations found in ${namespace} namespace.`);
  else session.io.stdout.write(new Table({ columns }).rows(items, session.clock.now()));
  return 0;
}

// `troupe actor stuck`: lists the actors that cannot proceed, with the cause of each.

import { humanDuration } from '../../schemas/columns/age.ts';
import { STUCK, stuckConditionOf } from '../../schemas/custom/stuck.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { CommandDefinition } from '../command.ts';
import { documentText, listOf, parseOutputFormat, typedName } from '../print/output.ts';
import { Table } from '../print/table.ts';
import { actorKindsNamed } from './failures.ts';
import { unservedProblem } from './problems.ts';

interface StuckFlags {
  readonly allNamespaces?: boolean;
  readonly output?: string;
}

/** The table shows this many actors of a kind that no replica serves. */
const MAX_UNSERVED = 100;

const COLUMNS = [
  { header: 'NAME', cell: (object: KubeObject) => typedName(object) },
  { header: 'REASON', cell: (object: KubeObject) => String(stuckConditionOf(object)?.reason) },
  {
    header: 'SINCE',
    cell: (object: KubeObject, nowMs: number) => {
      const since = stuckConditionOf(object)?.lastTransitionTime;
      return since ? humanDuration(nowMs - Date.parse(since)) : '<unknown>';
    },
  },
  { header: 'MESSAGE', cell: (object: KubeObject) => String(stuckConditionOf(object)?.message) },
];

export const stuck: CommandDefinition<StuckFlags> = {
  declare: (command) =>
    command
      .description('List the actors that cannot proceed')
      .argument('[kinds...]', 'default: all of your kinds')
      .option('-A, --all-namespaces', 'list the actors of all namespaces')
      .option('-o, --output <format>', 'output format: json, yaml or name; the first two include the stacks'),
  async run(session, words, { allNamespaces, output }) {
    const format = parseOutputFormat(output, ['json', 'yaml', 'name'] as const);
    const client = await session.client();
    const kinds = await actorKindsNamed(session, words, 'actor stuck');
    const namespace = allNamespaces ? undefined : session.namespace;
    const objects: KubeObject[] = [];
    let code = 0;
    for (const kind of kinds) {
      const { plural } = kind;
      try {
        objects.push(...(await client.list(plural, { namespace, fieldSelector: 'stuck=true' })).items);
        const problem = await unservedProblem(client, kind, session.namespace);
        if (!problem) continue;
        const { items } = await client.list(plural, { namespace, limit: MAX_UNSERVED });
        if (items.length > 0) session.warn(`Warning: ${problem.message}`);
        // Scripts edit or delete what the other formats print, and these actors need no repair.
        if (format) continue;
        const status = { conditions: [{ type: STUCK, status: 'True', ...problem }] };
        objects.push(...items.flatMap((one) => (stuckConditionOf(one) ? [] : { ...one, status })));
      } catch (error) {
        if (!hasCode(error, 'FORBIDDEN')) throw error;
        session.warn(`Error from server (Forbidden): ${error.message}`);
        code = 1;
      }
    }
    if (format === 'name') for (const object of objects) session.print(typedName(object));
    else if (format) session.io.stdout.write(documentText(listOf(objects), format));
    else if (objects.length > 0) {
      const rows = new Table({ columns: COLUMNS, withNamespace: allNamespaces });
      session.io.stdout.write(rows.rows(objects, session.clock.now()));
    } else if (code === 0)
      session.warn(`No stuck actors found${namespace ? ` in ${namespace} namespace` : ''}.`);
    return code;
  },
};

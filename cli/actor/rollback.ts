// `troupe actor rollback`: prepares the stored actors of a kind for an earlier release of its service.
import { definitionName, requestRollback } from '../../client/actor-rollback.ts';
import type { Client } from '../../client/client.ts';
import { definitionKind } from '../../schemas/custom/definition.ts';
import { ROLLBACK } from '../../schemas/custom/releases.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Kind } from '../../schemas/kind.ts';
import { type CommandDefinition, collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';
import { resolveKindName } from '../resources.ts';

const COMMAND = 'actor rollback';
const POLL_MS = 1_000;
/** It gives up if no record has been rewritten for this long. */
const PROGRESS_MS = 30_000;

interface RollbackFlags {
  readonly recordVersion?: string;
  readonly move?: string[];
  readonly cancel?: boolean;
}

export const rollback: CommandDefinition<RollbackFlags> = {
  declare: (command) =>
    command
      .description('Prepare the actors of a kind for an earlier release')
      .argument('[kind]')
      .option(
        '--record-version <number>',
        'version that the earlier release reads (default: that of the last one)',
      )
      .option(
        '--move <from=to>',
        'state that the earlier release lacks, and its replacement; repeatable',
        collectRepeated,
      )
      .option('--cancel', 'withdraw the request'),
  async run(session, [word, ...others], { recordVersion, move = [], cancel }) {
    if (word === undefined || others.length > 0) throw new UsageError('expected one kind', COMMAND);
    if (cancel && (recordVersion !== undefined || move.length > 0))
      throw new UsageError('--cancel takes no other option', COMMAND);
    if (recordVersion !== undefined && !/^[1-9]\d*$/.test(recordVersion))
      throw new UsageError('--record-version must be a whole number from 1', COMMAND);
    const moves = Object.fromEntries(move.map(parseMove));
    const client = await session.client();
    const kind = resolveKindName(word, await client.kinds.refresh());
    if (!kind.isSelectableByState)
      throw new UsageError(`${kind.singular} is not a kind from defineKind`, COMMAND);
    const name = definitionName(kind);
    if (cancel) {
      await client.patch(definitionKind.plural, name, { metadata: { annotations: { [ROLLBACK]: null } } });
      return void session.print(`${name}: rollback cancelled`);
    }
    const version = recordVersion === undefined ? undefined : Number(recordVersion);
    const { version: target, newer, unknownStates } = await requestRollback(client, kind, { version, moves });
    for (const state of unknownStates)
      session.warn(`Warning: no recent release of ${kind.kind} has the state "${state}": check --move`);
    if (newer.length > 0) session.warn(`rolling back to record version ${target}`);
    let [least, changedAt] = [Infinity, 0];
    for (let left = await countIn(client, kind, newer); left > 0; left = await countIn(client, kind, newer)) {
      if (left < least) {
        [least, changedAt] = [left, session.clock.monotonic()];
        session.warn(`${left} records are still in a newer version`);
      } else if (session.clock.monotonic() - changedAt >= PROGRESS_MS) {
        const fix = 'start a replica of the newer release, and check its log for errors of `down`';
        throw new TroupeError('TIMEOUT', `${left} records have not been rewritten: ${fix}`);
      }
      await session.clock.sleep(POLL_MS);
    }
    session.print(`${name} is ready for the earlier release`);
  },
};

function parseMove(text: string): [string, string] {
  const [, from, to] = /^([^=]+)=([^=]+)$/.exec(text) ?? [];
  if (!from || !to) throw new UsageError(`--move ${text}: expected FROM=TO`, COMMAND);
  return [from, to];
}

async function countIn(client: Client, { plural }: Kind, versions: readonly number[]): Promise<number> {
  let count = 0;
  for (const version of versions)
    count += (await client.list(plural, { fieldSelector: `recordVersion=${version}` })).items.length;
  return count;
}

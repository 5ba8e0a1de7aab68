// `troupe actor export`: writes the actors of a kind as JSON lines. It reads them from the store, so it loads no actor.
import { existingObjects } from '../../actors/cluster/same-store.ts';
import { objectBucket, objectRevisionOf } from '../../actors/runtime/index.ts';
import { definitionName } from '../../client/actor-rollback.ts';
import { ActorRef } from '../../client/handle.ts';
import type { Client } from '../../client/index.ts';
import { type StoredActor, storedActors } from '../../library/projection/stored-actors.ts';
import { toToken } from '../../messaging/identity.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import { idOf } from '../../schemas/custom/actor-name.ts';
import { storagePlural } from '../../schemas/custom/custom-kind.ts';
import { definitionKind } from '../../schemas/custom/definition.ts';
import { upgradeProgressOf, upgradeText } from '../../schemas/custom/upgrade.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { type Kind, resourceOf } from '../../schemas/kind.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { resolveKindName } from '../resources.ts';
import type { Session } from '../session.ts';

interface ExportFlags {
  readonly allNamespaces?: boolean;
  readonly log?: boolean;
}

const UPGRADE_MS = 600_000;

export const exportActors: CommandDefinition<ExportFlags> = {
  declare: (command) =>
    command
      .description('Write the whole state of each actor of a kind as a line of JSON')
      .argument('[args...]')
      .usage('KIND [options]')
      .option('-A, --all-namespaces', 'write the actors of all namespaces')
      .option('--log', "write the entries of the actors' logs instead, one on each line")
      .addHelpText('after', '\nExamples:\n  troupe actor export orders > orders.jsonl'),
  async run(session, words, { allNamespaces, log }) {
    if (words.length !== 1) throw new UsageError('expected one kind', 'actor export');
    const { stdout, signal } = session.io;
    const client = await session.client();
    const kind = resolveKindName(words[0]!, await client.kinds.refresh());
    if (!kind.isSelectableByState)
      throw new UsageError(`${kind.singular} is not a kind from defineKind`, 'actor export');
    const namespace = allNamespaces || !kind.namespaced ? '*' : toToken(session.namespace);
    const bucket = await openStore(session);
    await untilUpgraded(session, client, kind);
    const filter = `${storagePlural(definitionName(kind))}.${namespace}.*`;
    for await (const actor of storedActors(bucket, filter, signal)) {
      for await (const line of log ? logLines(client, kind, actor) : [lineOf(actor)]) {
        session.print(JSON.stringify(line));
        await stdout.drained?.();
      }
    }
    if (signal.aborted) throw session.interrupted();
  },
};

async function openStore(session: Session) {
  const { bus, store } = await session.connection();
  const { clock, cluster } = session;
  try {
    await existingObjects({ bus, store: store! }, cluster);
    return await objectBucket(
      { world: { store: store!, clock, trace: silentTrace }, cluster },
      { create: false },
    );
  } catch (error) {
    if (!hasCode(error, 'FORBIDDEN')) throw error;
    const text = "an export reads the store, so it needs the administrator's credential";
    throw new TroupeError('FORBIDDEN', text, { cause: error });
  }
}

/** The command has no code with which it could upgrade a record. */
async function untilUpgraded(session: Session, client: Client, kind: Kind): Promise<void> {
  const readProgress = async () =>
    upgradeProgressOf(await client.get(definitionKind.plural, definitionName(kind)));
  let progress = await readProgress();
  if (progress && progress.phase !== 'Complete') {
    session.warn(`Waiting for the upgrade of ${resourceOf(kind)}: ${upgradeText(progress)}`);
    await client.resource(kind.plural).untilUpgraded({ withinMs: UPGRADE_MS, signal: session.io.signal });
    progress = await readProgress();
  }
  if (progress?.skipped) session.warn(`Warning: ${upgradeText(progress)}`);
}

function lineOf(stored: StoredActor): object {
  const { object, actor } = stored.record;
  const children = Object.values(actor.machine?.actors ?? {})
    .filter(({ isInvocation }) => !isInvocation)
    .map(({ id, value, context }) => ({ id, state: value, context }));
  const resourceVersion = String(objectRevisionOf(stored));
  return {
    id: idOf(object),
    namespace: object.metadata.namespace ?? '',
    revision: stored.revision,
    version: actor.version ?? 1,
    state: actor.value,
    context: actor.context,
    children: children.length > 0 ? children : undefined,
    output: actor.machine?.output,
    object: { ...object, metadata: { ...object.metadata, resourceVersion } },
  };
}

/** The entries that the log has when it is first read. */
async function* logLines(client: Client, kind: Kind, { record }: StoredActor): AsyncGenerator<object> {
  const { namespace = '', name } = record.object.metadata;
  const actor = new ActorRef(client, kind, { plural: kind.plural, namespace, name });
  const id = idOf(record.object);
  try {
    let range = await actor.readLog();
    for (const before = range.last + 1; ; range = await actor.readLog({ ...range.next, before })) {
      if (range.droppedAfter !== undefined) yield { id, namespace, droppedAfter: range.droppedAfter };
      for (const { position, value } of range.entries) yield { id, namespace, position, value };
      if (!range.next) return;
    }
  } catch (error) {
    // The actor was deleted meanwhile.
    if (!hasCode(error, 'NOT_FOUND', 'GONE')) throw error;
  }
}

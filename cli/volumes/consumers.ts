// A volume that goes back lacks what the workers of its namespace have written since. Their consumers go back with it,
// because JetStream may repeat a message, but must not skip one.
import {
  describeLoss,
  type Gap,
  gapSince,
  RECREATE_ADVICE,
  readPositions,
  undeclaredSince,
} from '../../messaging/consumer-positions.ts';
import { jetStreamOf } from '../../messaging/jetstream.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { NatsConsumer, NatsStream } from '../../schemas/jetstream/kinds.ts';
import { consumerOf, type Moment, positionKey, REWIND_TO, START } from '../../schemas/jetstream/positions.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import type { Session } from '../session.ts';
import { find, pathOf, waitFor } from './objects.ts';

export const STREAMS = 'natsstreams';
export const CONSUMERS = 'natsconsumers';

/** A claim, and the moment of the data that it gets. */
export interface RestoredData {
  readonly claim: VolumeClaim;
  readonly moment: Moment;
}

export interface ConsumerAhead extends RestoredData {
  readonly object: NatsConsumer;
  readonly gap: Gap;
}

async function consumersIn(session: Session, namespace: string | undefined): Promise<NatsConsumer[]> {
  const { items } = await (await session.client()).list(CONSUMERS, { namespace });
  return (items as NatsConsumer[]).filter(({ metadata }) => !metadata.deletionTimestamp);
}

export async function currentMoment(session: Session, { metadata }: VolumeClaim): Promise<Moment> {
  const at = session.clock.now();
  const { store } = await session.connection();
  return {
    at,
    positions: await readPositions(store?.jetStream, await consumersIn(session, metadata.namespace)),
  };
}

/** Each consumer is compared with the claim that it is furthest ahead of. `planned` are those that a dry run skips. */
export async function consumersAhead(
  session: Session,
  restored: readonly RestoredData[],
  planned: readonly NatsConsumer[] = [],
): Promise<ConsumerAhead[]> {
  const { store = {} } = await session.connection();
  const found = new Map<string, ConsumerAhead>();
  for (const { claim, moment } of restored) {
    const all = [...planned, ...(await consumersIn(session, claim.metadata.namespace))];
    for (const [path, object] of new Map(all.map((one) => [pathOf(one), one]))) {
      const gap = await gapSince(jetStreamOf(store), object, moment).catch((cause: Error) => {
        if (session.io.signal.aborted) throw session.interrupted();
        const text = `cannot compare consumer ${path} with the data of claim ${pathOf(claim)}: ${cause.message}`;
        const way = '"troupe volume restore" with --keep-consumers restores the claim alone';
        throw new TroupeError('SETUP', `${text}. ${way}`, { cause });
      });
      if (gap && gap.position < (found.get(path)?.gap.position ?? Number.POSITIVE_INFINITY))
        found.set(path, { claim, moment, object, gap });
    }
  }
  return [...found.values()];
}

/**
 * Names the consumers that cannot go back, because no object manages them. Resolves to true if there may be any.
 * `planned` are the streams that a dry run skips.
 */
export async function warnOfUndeclared(
  session: Session,
  { claim, moment }: RestoredData,
  planned: readonly KubeObject[] = [],
): Promise<boolean> {
  const { client, store = {} } = await session.connection();
  let hasAny = false;
  const { items } = await client.list(STREAMS, { namespace: claim.metadata.namespace });
  for (const stream of new Map([...planned, ...items].map((one) => [pathOf(one), one])).values()) {
    const names = await undeclaredSince(jetStreamOf(store), stream as NatsStream, moment.at).catch(
      (error: Error) => {
        session.warn(`Warning: cannot list the consumers of NatsStream ${pathOf(stream)}: ${error.message}`);
        hasAny = true;
        return [];
      },
    );
    for (const name of names)
      session.warn(
        `Warning: consumer ${name} may be ahead of the data of claim ${pathOf(claim)}, and has no NatsConsumer, ` +
          `so it does not go back. ${RECREATE_ADVICE}`,
      );
    hasAny ||= names.length > 0;
  }
  return hasAny;
}

/**
 * JetStream retains a consumer whose object is deleted, so the next object would continue ahead of the data. Resolves
 * to true if there may be such a consumer.
 */
export async function warnOfDeleted(session: Session, { claim, moment }: RestoredData): Promise<boolean> {
  const { store = {} } = await session.connection();
  const { namespace } = claim.metadata;
  const declared = (await consumersIn(session, namespace)).map(positionKey);
  let hasAny = false;
  for (const key of Object.keys(moment.positions ?? {}).filter((one) => !declared.includes(one))) {
    const [stream_name = '', name = ''] = key.split('/');
    const object = {
      apiVersion: '',
      kind: '',
      metadata: { namespace, name },
      spec: { stream_name, adopt: true },
    };
    const isAhead = await gapSince(jetStreamOf(store), object, moment).then(Boolean, () => true);
    if (!isAhead) continue;
    session.warn(
      `Warning: consumer ${key} may be ahead of the data of claim ${pathOf(claim)}, and its NatsConsumer is ` +
        'deleted. To set it back, run the command again after you have created that object',
    );
    // One that went with its object may have been retired, and its successor starts as its policy says.
    if (key in (await readPositions(jetStreamOf(store), [object]))) hasAny = true;
  }
  return hasAny;
}

export function describeAhead(
  { claim, moment, object, gap }: ConsumerAhead,
  keepsConsumers = false,
): string[] {
  const ahead = `consumer ${pathOf(object)} is ahead of the data of claim ${pathOf(claim)}`;
  const stream = `stream "${consumerOf(object).stream}"`;
  const messages = `the messages of ${stream} after sequence ${gap.position}`;
  if (keepsConsumers) return [`Warning: ${ahead}, and does not get ${messages} again`];
  const lines = [];
  if (gap.canRewind) lines.push(`${ahead}, and gets ${messages} again`);
  if (gap.lost > 0) lines.push(`Warning: ${ahead}, but ${stream} ${describeLoss(gap)}`);
  if (typeof moment.positions?.[positionKey(object)] !== 'number')
    lines.push(`that data records no position of consumer ${pathOf(object)}, so it counts from its start`);
  return lines;
}

export function describeOutcome({ object, gap }: ConsumerAhead): string[] {
  return [
    ...(gap.canRewind ? [`consumer ${pathOf(object)} continues after sequence ${gap.position}`] : []),
    ...(gap.lost > 0
      ? [`stream "${consumerOf(object).stream}" ${describeLoss(gap)} for consumer ${pathOf(object)}`]
      : []),
  ];
}

/** Call while no pod uses the claims, or a worker would acknowledge the messages again on a volume that goes. */
export async function rewindConsumers(session: Session, ahead: readonly ConsumerAhead[]): Promise<void> {
  const client = await session.client();
  const movable = ahead.filter(({ gap }) => gap.canRewind);
  const requestOf = async (object: NatsConsumer) =>
    (await find(session, CONSUMERS, pathOf(object)))?.metadata.annotations?.[REWIND_TO];
  for (const { object, gap } of movable) {
    // An interrupted command may have asked for an earlier position.
    const asked = await requestOf(object);
    if (asked === START || Number(asked) <= gap.position) continue;
    const annotations = { [REWIND_TO]: String(gap.position) };
    await client.patch(CONSUMERS, pathOf(object), { metadata: { annotations } });
  }
  for (const { object } of movable) {
    const failure = `consumer ${pathOf(object)} has not gone back: see its conditions, and upgrade hosts of 0.11`;
    await waitFor(session, failure, async () => (await requestOf(object)) === undefined);
  }
}

// The steps for users' kinds in a simulation: messages for their streams, and deploys of their releases.
import { isDurable } from '../../actors/machines/index.ts';
import type { ActorDefinition } from '../../actors/resources/index.ts';
import { ClusterStreams, createStreams } from '../../library/cluster-streams.ts';
import { jetStreamOf } from '../../messaging/jetstream.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { subjectsOverlap } from '../../schemas/subject-overlap.ts';
import type { Problem } from '../engine/check.ts';
import { invalidField } from '../engine/input-errors.ts';
import type { Scenario } from '../scenarios/scenario.ts';
import type { SimCluster } from './cluster.ts';
import type { SimHost } from './host.ts';
import { CLUSTER } from './trace.ts';

/**
 * Creates the scenario's streams, and any other that a kind subscribes to, with the subjects of its subscriptions.
 * Returns undefined if there are none. Errors: `INVALID`.
 */
export async function openStreams(
  cluster: SimCluster,
  { streams: declared = {} }: Pick<Scenario, 'streams'>,
  definitions: readonly ActorDefinition[],
): Promise<ClusterStreams | undefined> {
  const streams = new Map(Object.entries(declared));
  for (const { stream, subject = '>' } of definitions
    .filter(isDurable)
    .flatMap(({ subscribes = [] }) => subscribes)) {
    const known = streams.get(stream) ?? [];
    if (Object.hasOwn(declared, stream) || known.includes(subject)) continue;
    if (/^[*>]/.test(subject) || known.some((other) => subjectsOverlap(subject, other)))
      throw invalidField('spec.streams', `list the subjects of the stream ${stream}`);
    streams.set(stream, [...known, subject]);
  }
  if (streams.size === 0) return undefined;
  const { store, bus, clock } = cluster.newProcess('(publisher)').world;
  const jetStream = jetStreamOf(store);
  await cluster.timeline.until(createStreams(jetStream, Object.fromEntries(streams))).catch((error) => {
    throw error instanceof TroupeError ? invalidField('spec.streams', error.message) : error;
  });
  return new ClusterStreams({ cluster: CLUSTER, jetStream, bus, clock });
}

/** Stops the host gracefully and starts it with other kinds. The result tells why it is not running yet. */
export function restartWith(
  host: SimHost,
  definitions: readonly ActorDefinition[],
): () => Problem | undefined {
  host.settings = { ...host.settings, definitions };
  host.exitReason = undefined;
  // A host that is down starts with the new settings when its fault ends.
  if (host.running) void host.shutDown()();
  else if (host.process) void host.startOutage()();
  return () => {
    if (host.running) return undefined;
    const { machine: subject, exitReason } = host;
    const why = hasCode(exitReason, 'INVALID')
      ? `refuses the release: ${exitReason.message.replace(/\s+/g, ' ')}`
      : 'has not started';
    return { subject, message: `${subject} ${why}`, related: [] };
  };
}

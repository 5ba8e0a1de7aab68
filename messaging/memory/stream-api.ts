// The JetStream API of a memory network: creating, reading, changing and deleting streams and consumers. It stores
// every setting, but only subjects, filters, `ack_wait` and `opt_start_seq` take effect.
import { TroupeError } from '../../schemas/errors.ts';
import { subjectsOverlap } from '../../schemas/subject-overlap.ts';
import { timestamp } from '../../schemas/time.ts';
import { ACK_WAIT_MS, type ManageRequest, missingConsumer, missingStream } from '../jetstream.ts';
import type { MemoryNetwork } from './network.ts';
import { ConsumerState, type Settings, StreamState } from './stream-state.ts';

/** The settings that nats-server refuses to change, with their defaults. */
const FIXED_IN_STREAM = { storage: 'file', mirror: undefined };
const FIXED_IN_CONSUMER = { deliver_policy: 'all', ack_policy: 'explicit', replay_policy: 'instant' };

export function manage(network: MemoryNetwork, request: ManageRequest): object {
  const { verb, stream, consumer, body } = request;
  const { byName } = network.streams;
  if (verb === 'CREATE') {
    if (byName.has(stream)) throw refusal(stream, 'stream name already in use');
    addStream(network, stream, checkedSubjects(network, stream, body as Settings)).settings =
      body as Settings;
  }
  const state = byName.get(stream);
  if (!state) throw missingStream(stream);
  if (consumer) return manageConsumer(state, request, network.clock.now());
  if (verb === 'LIST')
    return { consumers: [...state.consumers.values()].map(({ info }) => info), total: state.consumers.size };
  if (verb === 'MSG.GET') return messageInfo(state, body as { seq: number; next_by_subj: string });
  if (verb === 'DELETE') {
    byName.delete(stream);
    state.close();
  } else if (verb === 'UPDATE') {
    checkUnchanged(stream, FIXED_IN_STREAM, state.settings, body as Settings);
    state.listenTo(checkedSubjects(network, stream, body as Settings));
    state.settings = body as Settings;
  }
  return structuredClone({
    config: { ...state.settings, name: stream, subjects: state.subjects },
    state: state.usage,
  });
}

/** It has neither headers nor data. */
function messageInfo(
  state: StreamState,
  { seq, next_by_subj }: { seq: number; next_by_subj: string },
): object {
  const found = state.read(next_by_subj, seq);
  if (!found) return {};
  return {
    message: { subject: found.subject, seq: found.sequence, time: timestamp(found.timeMicros / 1_000) },
  };
}

export function addStream(network: MemoryNetwork, stream: string, subjects: readonly string[]): StreamState {
  const { streams, clock } = network;
  const state = new StreamState(stream, subjects, network.bus('jetstream'), () =>
    streams.nextTimeMicros(clock),
  );
  streams.byName.set(stream, state);
  return state;
}

export function overlapsOthers(
  { streams }: MemoryNetwork,
  stream: string,
  subjects: readonly string[],
): boolean {
  const taken = [...streams.byName].flatMap(([name, other]) => (name === stream ? [] : other.subjects));
  return subjects.some((subject) => taken.some((other) => subjectsOverlap(subject, other)));
}

function checkedSubjects(network: MemoryNetwork, stream: string, settings: Settings): readonly string[] {
  const subjects =
    (settings.subjects as string[] | undefined) ?? (settings.mirror || settings.sources ? [] : [stream]);
  if (overlapsOthers(network, stream, subjects))
    throw refusal(stream, 'subjects overlap with an existing stream');
  return subjects;
}

function manageConsumer(
  state: StreamState,
  { verb, stream, consumer = '', body }: ManageRequest,
  now: number,
): object {
  let found = state.consumers.get(consumer);
  if (verb === 'DURABLE.CREATE') {
    const { config } = body as { config: Settings };
    if (found) checkUnchanged(stream, FIXED_IN_CONSUMER, found.settings, config);
    found ??= new ConsumerState(consumer, state, '>', ACK_WAIT_MS, now, Number(config.opt_start_seq) || 1);
    found.settings = config;
    state.consumers.set(consumer, found);
  }
  if (!found) throw missingConsumer({ stream, consumer });
  if (verb === 'DELETE') state.consumers.delete(consumer);
  return found.info;
}

function checkUnchanged(stream: string, fixed: Settings, before: Settings, after: Settings): void {
  for (const [field, fallback] of Object.entries(fixed))
    if (JSON.stringify(before[field] ?? fallback) !== JSON.stringify(after[field] ?? fallback))
      throw refusal(stream, `${field} can not be updated`);
}

function refusal(stream: string, why: string): TroupeError {
  return new TroupeError('INVALID', `stream "${stream}": ${why}`);
}

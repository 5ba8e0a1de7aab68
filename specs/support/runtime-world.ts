// The fixture of specs/unit/runtime: hosts that are a bare runtime, and their only kind, a counter.
import type { ActorHandle, Behavior, Decision } from '../../actors/runtime/behavior.ts';
import { RUNTIME_LIMITS } from '../../actors/runtime/limits.ts';
import { type ActorEvent, type ActorMessage, DEADLINE, DELETE } from '../../actors/runtime/message.ts';
import { Runtime, type RuntimeOptions } from '../../actors/runtime/runtime.ts';
import { Router } from '../../actors/runtime/sharding/router.ts';
import { ensureCluster } from '../../actors/runtime/store/record/cluster-record.ts';
import { type ActorState, type LoadedRecord, recordIn } from '../../actors/runtime/store/record/record.ts';
import { isClockAhead, localDeadlines } from '../../actors/runtime/timers/clock-skew.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { keyOf, shardOf } from '../../messaging/identity.ts';
import type { Headers } from '../../messaging/ports.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { MemoryWorld } from './memory-world.ts';

export const idOf = (name: string) => ({ plural: 'counters', namespace: 'default', name });
export const reply = (value?: unknown) => ({ kind: 'Reply', value });
const UNHANDLED = {
  record: undefined,
  remove: false,
  effects: [],
  object: undefined,
  value: { accepted: false },
};
const WORK = [{ type: 'work', params: {} }];

/** The decision to store these fields. It creates the actor if that has no record. */
export function change(
  actor: ActorHandle,
  { id }: ActorMessage,
  fields: Partial<ActorState>,
  value?: unknown,
) {
  const {
    object = { apiVersion: 'spec/v1', kind: 'Counter', metadata: { name: actor.id.name, uid: id } },
    actor: before = {
      value: 'resting',
      context: {},
      deadlines: {},
      settled: true,
      createdBy: id,
      applied: '',
    },
  } = actor.current?.record ?? {};
  return { ...UNHANDLED, record: { object, actor: { ...before, ...fields } }, value };
}

function decide(actor: ActorHandle, message: ActorMessage, nowMs: number): Decision {
  const { type, ifCount, data } = message.event;
  const before = actor.current?.record.actor;
  const { count = 0, fired = 0 } = (before?.context ?? {}) as Record<string, number>;
  const deadlines = before ? localDeadlines(before, nowMs) : {};
  const store = (fields: Partial<ActorState>, value: unknown = { accepted: true }) =>
    change(actor, message, { context: { count, fired }, deadlines, storedAt: nowMs, ...fields }, value);
  if (before?.quarantine) throw new TroupeError('QUARANTINED', before.quarantine.message);
  if (ifCount !== undefined && ifCount !== count)
    throw new TroupeError('CONFLICT', `the count is not ${ifCount}`);
  if (type === 'throw') throw new Error('planted');
  if (type === 'add') return store({ context: { count: count + 1, fired, data } }, reply(count + 1));
  if (type === 'reset')
    return count > 0 ? store({ context: { count: 0, fired } }, reply(0)) : { ...UNHANDLED, value: reply(0) };
  if (type === 'work') return { ...store({ value: 'working', settled: false }), effects: WORK };
  if (type === 'worked') return store({ value: 'resting', settled: true });
  if (type === 'arm') return store({ deadlines: { alarm: nowMs + 10_000 } });
  if (type === DEADLINE && deadlines.alarm! <= nowMs)
    return store({ context: { count, fired: fired + 1 }, deadlines: {} });
  if (type === DEADLINE && isClockAhead(before?.storedAt, nowMs)) return store({});
  if (type === DELETE && !before) throw new TroupeError('NOT_FOUND', 'no such counter');
  return type === DELETE ? { ...store({}, reply('deleted')), remove: true } : UNHANDLED;
}

export interface HostOptions extends Partial<Omit<RuntimeOptions, 'limits'>> {
  readonly limits?: Partial<RuntimeOptions['limits']>;
  /** The effect of the event `work`. */
  readonly onWork?: (actor: ActorHandle, stored: LoadedRecord, host: Runtime) => Promise<unknown>;
  /** Returns the behavior to run instead of the counter. */
  readonly behavior?: (counter: Behavior, host: Runtime) => Behavior;
}

function counterOn(host: Runtime, onWork: HostOptions['onWork'] = async () => {}): Behavior {
  const attach: Behavior['attach'] = (actor) => ({
    decide: (message) => decide(actor, message, host.world.clock.now()),
    perform(_effect, stored) {
      const origin = { type: 'result', uid: stored.record.object.metadata.uid } as const;
      const report = () => host.deliverResult(actor.id, { type: 'worked' }, { origin });
      void onWork(actor, stored, host).then(report).finally(actor.begin());
    },
  });
  const repeatReply: Behavior['repeatReply'] = (_request, { record }) => reply(record.actor.context.count);
  return {
    name: 'Counter',
    attach,
    repeatReply,
    effectsToResume: () => WORK,
  };
}

export class RuntimeWorld extends MemoryWorld {
  readonly subjects = subjectsOf(this.cluster);
  /** The number of shards of the hosts that start from now on. */
  shards = RUNTIME_LIMITS.shards;

  async host(name: string, options: HostOptions = {}): Promise<Runtime> {
    const { cluster, clock, shards } = this;
    const { world = this.of(name), behavior = (counter) => counter, onWork } = options;
    const objects = await world.store.bucket('troupe_spec', {});
    const leases = await world.store.bucket('troupe_spec_leases', { history: 1, storage: 'memory' });
    await clock.until(ensureCluster(objects, world, cluster, { shards }));
    const limits = { ...RUNTIME_LIMITS, shards, ...options.limits };
    const host = new Runtime({
      secretPlural: 'none',
      ...options,
      world,
      cluster,
      name,
      limits,
      objects: options.objects ?? objects,
      leases,
    });
    host.register('counters', behavior(counterOn(host, onWork), host));
    await clock.until(host.open()).catch((error) => {
      host.crash();
      throw error;
    });
    return host;
  }

  /** One attempt from the process `client`. Resolves to the reply, which is a Status after a failure. */
  async request(event: string | ActorEvent, headers: Headers = {}, name = 'c'): Promise<unknown> {
    const subject = this.subjects.mail(shardOf(idOf(name), this.shards), idOf(name));
    const body = encode(typeof event === 'string' ? { type: event } : event);
    return decode(
      (await this.network.bus('client').request(subject, body, { timeoutMs: 30_000, headers })).data,
    );
  }

  /** Like {@link request}, and advances the clock until the reply. */
  send = (...args: Parameters<RuntimeWorld['request']>) => this.clock.until(this.request(...args));

  /** A sender that numbers and retries its requests. */
  router(name = 'client'): Router {
    const { bus, clock, random } = this.of(name);
    return new Router({
      bus,
      clock,
      subjects: this.subjects,
      limits: RUNTIME_LIMITS,
      newId: () => random.uuid(),
    });
  }

  bucket = (process = 'reader') => this.network.store(process).bucket('troupe_spec');

  stored = async (name = 'c') => {
    const entry = await this.clock.until((await this.bucket()).get(keyOf(idOf(name))));
    return entry && recordIn(entry);
  };
}

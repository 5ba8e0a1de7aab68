// Serves the `inspect` verb. The host that receives the request broadcasts it. Every host starts to record messages,
// and only the actor's owner replies. The actor is not loaded and its mailbox is not used, so a stuck actor can be
// inspected too.
//
// Hosts record the messages, rather than the client subscribing to the mailboxes. A subscriber would turn every "no
// responders" into a timeout, could not be limited by RBAC, and would miss timers and the results of effects.
import { decode, encode } from '../../../messaging/envelope.ts';
import { type ActorId, fromToken, idOfKey, keyOf, shardOf } from '../../../messaging/identity.ts';
import { type ActorInspection, type InspectedWait, RECORDING_MS } from '../../../messaging/inspection.ts';
import type { Message, Timer } from '../../../messaging/ports.ts';
import { CALL_RECORDING_MS, type RecordedCalls } from '../../../messaging/recorded-call.ts';
import { parseInspect } from '../../../messaging/subjects.ts';
import type { Attributes } from '../../../schemas/access/attributes.ts';
import { isAdministrator, type UserInfo } from '../../../schemas/access/user.ts';
import { stuckConditionOf } from '../../../schemas/custom/stuck.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { groupOf, resourceOf } from '../../../schemas/kind.ts';
import {
  type DurableDefinition,
  isDurable,
  purposeOfTimer,
  RUNNING,
  sortOfMethod,
  storedWaits,
} from '../../machines/index.ts';
import {
  type ActorRecord,
  DEFAULT_LIMITS,
  hasHost,
  inNewestVersion,
  MessageLog,
  type Runtime,
  recordIn,
  upgradable,
  type View,
} from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';
import { withVisibleParties } from '../history/committed-calls.ts';
import { failureOfRefusal, readRefusals } from '../operations/refused-changes.ts';
import { CallLog } from './call-log.ts';
import { statechartOf } from './statechart.ts';
import { bounded, waitsOfActivation } from './waits.ts';

type Owner = NonNullable<ActorInspection['owner']>;

/** `release` is the digest of the owner's release of a user's kind. */
type OwnerReply = Owner & { readonly waits?: readonly InspectedWait[]; readonly release?: string };

type InspectorHost = Runtime & VerbHost & { callObserver: CallLog | undefined };

/** Decides which other actors `inspect` and `history` reveal to a limited user. */
export type IsAllowed = (view: View, user: UserInfo, attributes: Attributes) => unknown;

const NO_OWNER = {
  reason: 'Handover',
  text: 'no replica answers for it; it waits for the next owner',
} as const;
const OWNER_MS = 2_000;
const ACTOR_KEY = /^[^./]+\.[^.]+\.[^.]+$/;

export class Inspector {
  private readonly host: InspectorHost;
  private readonly isAllowed: IsAllowed | undefined;
  private expiry: Timer | undefined;
  private callsExpiry: Timer | undefined;

  constructor(host: InspectorHost, isAllowed: IsAllowed | undefined) {
    this.host = host;
    this.isAllowed = isAllowed;
  }

  /** Serves until the host stops. */
  start(): void {
    const { world, subjects, stopped } = this.host;
    const requests = world.bus.subscribe(subjects.inspections, (message) => {
      try {
        this.receive(message);
      } catch (error) {
        world.trace.log('warn', 'failed to inspect an actor', { message: String(error) });
      }
    });
    stopped.addEventListener('abort', () => {
      requests.unsubscribe();
      this.expiry?.cancel();
      this.callsExpiry?.cancel();
    });
  }

  /** With an empty name, the result describes only the kind. Messages and calls before `sinceMs` are left out. */
  async inspect(
    id: ActorId,
    user: UserInfo | undefined,
    wantsCalls = false,
    sinceMs = 0,
  ): Promise<ActorInspection> {
    if (!this.host.registry.get(id.plural))
      throw new TroupeError('UNSUPPORTED', `${id.plural} have no actors`);
    const { world, subjects, registry } = this.host;
    const isUnserved = registry.get(id.plural)!.isHosted && !(await hasHost(world.bus, subjects, id.plural));
    const [found, stored] = await Promise.all([
      isUnserved ? undefined : this.askOwner(id, wantsCalls),
      id.name ? this.read(id) : undefined,
    ]);
    const shown = (party: string): string => (party === keyOf(id) ? party : this.visibleTo(user, party));
    const isRecent = ({ atMs }: { readonly atMs: number }) => atMs >= sinceMs;
    const messages = found?.messages.filter(isRecent).map((one) => ({ ...one, from: shown(one.from) })) ?? [];
    const { waits: live = [], release, ...owner } = found ?? {};
    const isUsers = registry.get(id.plural)?.kind.isSelectableByState;
    const ofOwner = found || isUnserved ? live : [NO_OWNER];
    const waits =
      isUsers && stored ? bounded([...ofOwner, ...storedWaits(stored.record, release)]) : undefined;
    const refusals = isUsers && stored ? (await readRefusals(this.host.bucket, id.plural)).items : [];
    const refused = refusals.filter(({ key }) => key === keyOf(id)).map(failureOfRefusal);
    const calls =
      found?.calls &&
      visibleCalls(
        { items: found.calls.items.filter(isRecent) },
        shown,
        this.mayGet(user, keyOf(id), 'calls'),
      );
    const timers = stored?.actor.timers.map((timer) => ({ ...timer, to: timer.to && shown(timer.to) })) ?? [];
    return {
      apiVersion: 'troupe.dev/v1',
      kind: 'Inspection',
      owner: found && { ...(owner as Owner), messages, calls },
      actor: stored && { ...stored.actor, timers },
      waits: waits?.map((wait) => withVisibleActors(wait, shown)),
      ...(isUnserved && { isUnserved }),
      ...(refused.length > 0 && {
        refusedBy: refused.map(({ name = '', reason, message }) => ({ name, reason, message })),
      }),
    };
  }

  /** `party`, or `<plural>._._` if it is the key of an object that the user may not get. */
  visibleTo(user: UserInfo | undefined, party: string): string {
    return !ACTOR_KEY.test(party) || this.mayGet(user, party) ? party : `${party.split('.')[0]}._._`;
  }

  private mayGet(user: UserInfo | undefined, key: string, subresource?: string): boolean {
    if (!user || isAdministrator(user)) return true;
    const { registry, view } = this.host;
    const [plural = '', namespace = '', name = ''] = key.split('.');
    const kind = registry.get(plural)?.kind;
    const about = kind && { group: groupOf(kind), resource: resourceOf(kind), subresource, verb: 'get' };
    const attributes = about && { ...about, namespace: fromToken(namespace), name: fromToken(name) };
    return Boolean(attributes && this.isAllowed?.(view, user, attributes));
  }

  private async askOwner(id: ActorId, calls: boolean): Promise<OwnerReply | undefined> {
    const { world, subjects } = this.host;
    const body = encode({ calls });
    try {
      const reply = await world.bus.request(subjects.inspect(id), body, { timeoutMs: OWNER_MS });
      return decode(reply.data) as OwnerReply;
    } catch (error) {
      if (hasCode(error, 'TIMEOUT')) return undefined;
      throw error;
    }
  }

  private async read(
    id: ActorId,
  ): Promise<{ actor: NonNullable<ActorInspection['actor']>; record: ActorRecord } | undefined> {
    const entry = await this.host.bucket.get(keyOf(id), { confirmed: true });
    const stored = entry && recordIn(entry);
    if (!stored) return undefined;
    const definition = this.host.registry.get(id.plural);
    const whole = await upgradable(this.host.bucket, entry.key, stored, definition);
    const newest = inNewestVersion(whole, definition, entry.key);
    const { value, settled, deadlines, quarantine } = newest.actor;
    const timers = Object.entries(deadlines).map(([name, dueMs]) => ({
      name: timerName(name),
      dueMs,
      ...purposeOfTimer(newest, name, id),
    }));
    const stuck = stuckConditionOf(stored.object);
    const actor = {
      revision: entry.revision,
      state: value,
      settled,
      timers,
      quarantine,
      isCancelled:
        stored.actor.machine?.status === 'error' ? stored.actor.failedMachine?.isCancelled : undefined,
      stuck: stuck && {
        since: stuck.lastTransitionTime,
        reason: stuck.reason,
        message: stuck.message,
        stack: stuck.stack,
      },
      isRetrying: Object.keys(stored.actor.failingSince ?? {}).length > 0 || undefined,
    };
    return { actor, record: whole };
  }

  private receive(message: Message): void {
    const { world, registry, name, limits } = this.host;
    this.host.messageLog ??= new MessageLog(world.clock, timerName);
    this.expiry?.cancel();
    this.expiry = world.clock.after(RECORDING_MS, () => {
      this.host.messageLog = undefined;
    });
    const key = parseInspect(message.subject);
    const id = idOfKey(key);
    const definition = registry.get(id.plural);
    const methods = definition && isDurable(definition) ? methodsOf(definition) : undefined;
    const wantsCalls = methods && (decode(message.data) as { calls?: boolean } | undefined)?.calls;
    const log = wantsCalls ? this.recordCalls() : undefined;
    const isRunning = this.host.catalog.find(key)?.current?.record.actor.value === RUNNING;
    // Every host watches the actor, since any of them can become its owner.
    const calls = log && id.name ? { items: log.watch(key, isRunning) } : undefined;
    if (!definition || !this.host.hasLease(id)) return;
    const { intensity, periodMs, mailbox } = { ...DEFAULT_LIMITS, ...definition.limits };
    const owner: Owner = {
      host: name,
      shard: shardOf(id, limits.shards),
      statechart: statechartOf(definition.machine),
      intensity,
      periodMs,
      mailboxLimit: mailbox,
      activation: this.host.catalog.find(key)?.workload,
      ...this.host.messageLog.of(key),
      methods,
      calls,
    };
    const waits = isDurable(definition) && {
      waits: waitsOfActivation(this.host, key),
      release: definition.release(),
    };
    message.respond(encode({ ...owner, ...waits }));
  }

  private recordCalls(): CallLog {
    const { host } = this;
    this.callsExpiry?.cancel();
    this.callsExpiry = host.world.clock.after(CALL_RECORDING_MS, () => {
      host.callObserver = undefined;
    });
    host.callObserver ??= new CallLog(host.world.clock);
    return host.callObserver;
  }
}

function methodsOf(definition: DurableDefinition): Owner['methods'] {
  if (!definition.handlers) return undefined;
  return Array.from(definition.kind.functions?.keys() ?? [], (name) => ({
    name,
    sort: sortOfMethod(definition, name)!,
  }));
}

/** `get` reveals the state and its changes. An input can have more, such as a password, and an error can quote it. */
function visibleCalls(
  { items }: RecordedCalls,
  shown: (key: string) => string,
  hasValues: boolean,
): RecordedCalls {
  return {
    items: items.map(({ input, result, error, caller, ...call }) => ({
      ...withVisibleParties(call, shown),
      ...(hasValues && { input, result, error, caller }),
    })),
    ...(!hasValues && { areValuesHidden: true }),
  };
}

/** The error of a hidden actor can name it. */
function withVisibleActors(wait: InspectedWait, shown: (key: string) => string): InspectedWait {
  const actors = wait.actors?.map(shown);
  const hasHidden = actors?.some((key, index) => key !== wait.actors![index]);
  return { ...wait, actors, detail: hasHidden ? undefined : wait.detail };
}

function timerName(deadline: string): string {
  return deadline.replace(/^xstate\.after\./, '');
}

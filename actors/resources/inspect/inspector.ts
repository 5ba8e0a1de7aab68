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
import { parseInspect } from '../../../messaging/subjects.ts';
import type { Attributes } from '../../../schemas/access/attributes.ts';
import { isAdministrator, type UserInfo } from '../../../schemas/access/user.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { groupOf, resourceOf } from '../../../schemas/kind.ts';
import { isDurable, storedWaits } from '../../machines/index.ts';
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
import { failureOfRefusal, readRefusals } from '../operations/refused-changes.ts';
import { statechartOf } from './statechart.ts';
import { bounded, waitsOfActivation } from './waits.ts';

type Owner = NonNullable<ActorInspection['owner']>;

/** `release` is the digest of the owner's release of a user's kind. */
type OwnerReply = Owner & { readonly waits?: readonly InspectedWait[]; readonly release?: string };

type InspectorHost = Runtime & VerbHost;

/** Decides which other actors `inspect` and `history` reveal to a limited user. */
export type IsAllowed = (view: View, user: UserInfo, attributes: Attributes) => unknown;

// COMPAT(0.6.0): its owners report `waits` only if the request has a body.
const WANTS_WAITS = encode({ waits: true });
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
    });
  }

  /** With an empty name, the result describes only the kind. */
  async inspect(id: ActorId, user: UserInfo | undefined): Promise<ActorInspection> {
    if (!this.host.registry.get(id.plural))
      throw new TroupeError('UNSUPPORTED', `${id.plural} have no actors`);
    const { world, subjects, registry } = this.host;
    const isUnserved = registry.get(id.plural)!.isHosted && !(await hasHost(world.bus, subjects, id.plural));
    const [found, stored] = await Promise.all([
      isUnserved ? undefined : this.askOwner(id),
      id.name ? this.read(id) : undefined,
    ]);
    const shown = (party: string): string => (party === keyOf(id) ? party : this.visibleTo(user, party));
    const messages = found?.messages.map((one) => ({ ...one, from: shown(one.from) })) ?? [];
    const { waits: live = [], release, ...owner } = found ?? {};
    const isUsers = registry.get(id.plural)?.kind.isSelectableByState;
    const ofOwner = found || isUnserved ? live : [NO_OWNER];
    const waits =
      isUsers && stored ? bounded([...ofOwner, ...storedWaits(stored.record, release)]) : undefined;
    const refusals = isUsers && stored ? (await readRefusals(this.host.bucket, id.plural)).items : [];
    const refused = refusals.filter(({ key }) => key === keyOf(id)).map(failureOfRefusal);
    return {
      apiVersion: 'troupe.dev/v1',
      kind: 'Inspection',
      owner: found && { ...(owner as Owner), messages },
      actor: stored?.actor,
      waits: waits?.map((wait) => withVisibleActors(wait, shown)),
      ...(isUnserved && { isUnserved }),
      ...(refused.length > 0 && {
        refusedBy: refused.map(({ name = '', reason, message }) => ({ name, reason, message })),
      }),
    };
  }

  /** `party`, or `<plural>._._` if it is the key of an object that the user may not get. */
  visibleTo(user: UserInfo | undefined, party: string): string {
    if (!user || isAdministrator(user) || !ACTOR_KEY.test(party)) return party;
    const { registry, view } = this.host;
    const [plural = '', namespace = '', name = ''] = party.split('.');
    const kind = registry.get(plural)?.kind;
    const about = kind && { group: groupOf(kind), resource: resourceOf(kind), verb: 'get' };
    const attributes = about && { ...about, namespace: fromToken(namespace), name: fromToken(name) };
    return attributes && this.isAllowed?.(view, user, attributes) ? party : `${plural}._._`;
  }

  private async askOwner(id: ActorId): Promise<OwnerReply | undefined> {
    const { world, subjects } = this.host;
    try {
      const reply = await world.bus.request(subjects.inspect(id), WANTS_WAITS, { timeoutMs: OWNER_MS });
      return decode(reply.data) as OwnerReply;
    } catch (error) {
      if (hasCode(error, 'TIMEOUT')) return undefined;
      throw error;
    }
  }

  private async read(
    id: ActorId,
  ): Promise<{ actor: ActorInspection['actor']; record: ActorRecord } | undefined> {
    const entry = await this.host.bucket.get(keyOf(id), { confirmed: true });
    const stored = entry && recordIn(entry);
    if (!stored) return undefined;
    const definition = this.host.registry.get(id.plural);
    const whole = await upgradable(this.host.bucket, entry.key, stored, definition);
    const { value, settled, deadlines, quarantine } = inNewestVersion(whole, definition, entry.key).actor;
    const timers = Object.entries(deadlines).map(([name, dueMs]) => ({ name: timerName(name), dueMs }));
    const actor = {
      revision: entry.revision,
      state: value,
      settled,
      timers,
      quarantine,
      isCancelled:
        stored.actor.machine?.status === 'error' ? stored.actor.failedMachine?.isCancelled : undefined,
      stuck: stored.actor.stuck?.[0],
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
    };
    const waits = isDurable(definition) && {
      waits: waitsOfActivation(this.host, key),
      release: definition.release(),
    };
    message.respond(encode({ ...owner, ...waits }));
  }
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

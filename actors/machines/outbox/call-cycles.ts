// Finds handlers that wait for each other, and ends one of their calls.
//
// While a handler's call has no outcome, its actor sends probes to the receiver, which passes them on along its own
// calls. They take the routes of the calls, so they need no further permission. A probe that returns shows a cycle,
// unless a reply was on its way, so the same calls must be seen twice. The actor then sends its call again, to be
// refused if it still has to wait. The receiver stores that refusal, so the call is not applied later.
import { fromToken, idOfKey } from '../../../messaging/identity.ts';
import type { Timer } from '../../../messaging/ports.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { ActorHandle, EventMessage, OutboxMessage, Runtime } from '../../runtime/index.ts';
import type { Blocked } from '../invocations/permits.ts';
import { digestOf } from '../xstate/slots.ts';

/** The effect that passes a probe to the actor's outbox. */
export const PROBE = 'troupe.probe';

const FIRST_PROBE_MS = 200;
const MAX_PROBE_MS = 5_000;
const CONFIRM_MS = 50;
const MAX_PATH = 256;
const MAX_REMEMBERED = 256;
const MAX_SHOWN = 5;

export type Waiting = EventMessage & OutboxMessage;

export interface Probe {
  readonly id: string;
  /** Each actor that it has passed, with the number of the call that it followed from there. */
  readonly path: readonly (readonly [key: string, sequence: number])[];
  /** The plurals of the kinds with a permit of `concurrency` that is not returned until the receiver answers. */
  readonly blockedKinds?: readonly string[];
}

export interface CyclePorts {
  /** The oldest call to each receiver that running work waits for. */
  waiting(): readonly Waiting[];
  blockedKinds(): readonly string[];
  probe(to: string, probe: Probe): void;
  refuseIfBusy(call: Waiting, reason: string): void;
}

export class CallCycles {
  private readonly actor: ActorHandle;
  private readonly host: Runtime;
  private readonly ports: CyclePorts;
  private timer: Timer | undefined;
  private rounds = 0;
  private endsCycles = true;
  /** The IDs of the probes that this actor has passed on. */
  private readonly passed = new Set<string>();
  /** By path, how many probes have returned. */
  private readonly returned = new Map<string, number>();

  constructor(actor: ActorHandle, host: Runtime, ports: CyclePorts) {
    this.actor = actor;
    this.host = host;
    this.ports = ports;
  }

  /** Sends probes for as long as a call waits. */
  watch(delayMs = FIRST_PROBE_MS): void {
    this.rounds = 0;
    this.endsCycles = true;
    this.probeAfter(delayMs);
  }

  /** For an `askActor` that holds a permit. Its probes refuse no call, since a timer or an event can end its cycle. */
  announcePermit(): void {
    this.watch();
    this.endsCycles = false;
  }

  stop(): void {
    this.timer?.cancel();
    this.returned.clear();
  }

  receive(probe: unknown): void {
    if (!isProbe(probe)) return;
    if (probe.path[0]![0] === this.actor.key) this.onReturned(probe);
    else if (!this.passed.has(probe.id) && probe.path.length < MAX_PATH) {
      if (this.passed.size >= MAX_REMEMBERED) this.passed.clear();
      this.passed.add(probe.id);
      this.pass(probe);
    }
  }

  private probeAfter(delayMs: number): void {
    this.timer?.cancel();
    this.timer = this.host.world.clock.after(delayMs, () => {
      if (this.actor.closed || this.ports.waiting().length === 0) return;
      this.probeAfter(backOff(++this.rounds, FIRST_PROBE_MS, MAX_PROBE_MS));
      this.pass({ id: this.host.nextId(), path: [] });
    });
  }

  private pass(probe: Probe): void {
    const { id, path } = probe;
    const blockedKinds = [...new Set([...blockedIn(probe).kinds, ...this.ports.blockedKinds()])];
    const permits = blockedKinds.length > 0 && { blockedKinds };
    for (const { to, sequence } of this.ports.waiting())
      this.ports.probe(to, { id, path: [...path, [this.actor.key, sequence]], ...permits });
  }

  private onReturned({ path }: Probe): void {
    const call = this.ports.waiting().find(({ sequence }) => sequence === path[0]![1]);
    if (!call || !this.endsCycles) return;
    const name = digestOf(path.join());
    const count = (this.returned.get(name) ?? 0) + 1;
    if (this.returned.size >= MAX_REMEMBERED) this.returned.clear();
    this.returned.set(name, count);
    const keys = path.map(([key]) => key);
    // The actors take turns in the order of their keys, since one refusal is enough.
    const turn = 2 + 3 * keys.filter((key) => key < this.actor.key).length;
    if (count < turn) this.watch(CONFIRM_MS);
    else this.ports.refuseIfBusy(call, cycleText(call.event.type, keys));
  }
}

function isProbe(value: unknown): value is Probe {
  const { id, path } = Object(value) as Partial<Probe>;
  const isStep = (step: unknown) => Array.isArray(step) && typeof step[0] === 'string';
  return (
    typeof id === 'string' && id.length <= 256 && Array.isArray(path) && path.length > 0 && path.every(isStep)
  );
}

export function blockedIn(probe: unknown): Blocked {
  if (!isProbe(probe) || !Array.isArray(probe.blockedKinds)) return { kinds: [], keys: [] };
  const { path, blockedKinds } = probe;
  const keys = path.slice(0, MAX_PATH).map(([key]) => key);
  return { kinds: blockedKinds.slice(0, MAX_PATH).map(String), keys };
}

export function describeActor(key: string): string {
  const { plural, name } = idOfKey(key);
  return `${fromToken(plural).split('.')[0]} ${JSON.stringify(idOf({ metadata: { name } }))}`;
}

export function cycleError(text: string): TroupeError {
  return new TroupeError('CONFLICT', text, { details: { cycle: true } });
}

/** `keys` starts with the caller. */
export function cycleText(type: string, keys: readonly string[]): string {
  const names = keys.slice(0, MAX_SHOWN).map(describeActor);
  if (keys.length === 1)
    return `${names[0]} cannot call itself, since that would be a cycle; use send for "${type}"`;
  const cycle = [...names, ...(keys.length > MAX_SHOWN ? ['...'] : []), names[0]].join(' -> ');
  return `the call of "${type}" is refused, because actors wait for each other in a cycle: ${cycle}; use send for one`;
}

// The outside work of users' kinds: their invoked promises and effects. It gives each run a duration, applies the
// faults that aim at it, and counts how often the outside world would have seen it.
//
// A promise does its work at its start, and the result arrives later. If its actor stops waiting in between, or gets an
// error instead, the work is done but the actor does not know. Doing it again is safe only under the same key.
import { type SimulatedInvocation, WORK_NOTES } from '../../messaging/simulated-invocation.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Problem } from '../engine/check.ts';
import { labelOf } from '../engine/objects.ts';
import type { EffectCount, Heal, Injection, WorkRecord } from '../engine/world.ts';
import type { WorkFault } from '../scenarios/scenario.ts';
import type { SimCluster } from './cluster.ts';
import type { SimHost } from './host.ts';
import { LostResults } from './lost-results.ts';

/** Outside work represents I/O, so its result takes up to this long. A crash in that time makes it run again. */
export const MAX_WORK_MS = 100;
const RESTART_MS = 1_000;
/** Further runs are not tracked. */
const MAX_TRACKED = 100_000;

type Notes = Readonly<Record<'warnings' | 'gaps', Set<string>>>;

interface ActiveFault {
  readonly fault: WorkFault;
  readonly injection: Injection;
}

interface Tally {
  readonly object: string;
  readonly name: string;
  /** The keys of the runs that used one, and a number for each other run. */
  readonly keys: Set<string | number>;
  readonly inputs: Set<string>;
}

export class OutsideWork implements WorkRecord {
  readonly repeated: Problem[] = [];
  readonly #cluster: SimCluster;
  readonly #hosts: () => ReadonlyMap<string, SimHost>;
  readonly #notes: Notes;
  readonly #faults = new Set<ActiveFault>();
  readonly #lost = new LostResults();
  readonly #tallies = new Map<string, Tally>();
  /** The steps after which a host has crashed. A second crash there would prevent all progress. */
  readonly #crashed = new Set<string>();
  #runs = 0;

  constructor(cluster: SimCluster, hosts: () => ReadonlyMap<string, SimHost>, notes: Notes) {
    this.#cluster = cluster;
    this.#hosts = hosts;
    this.#notes = notes;
  }

  counts(): EffectCount[] {
    return [...this.#tallies.values()].map(({ object, name, keys, inputs }) => ({
      object,
      name,
      byKey: keys.size,
      byInput: inputs.size,
    }));
  }

  inject(fault: WorkFault, injection: Injection): Heal {
    const active = { fault, injection };
    this.#faults.add(active);
    return () => void this.#faults.delete(active);
  }

  /** Returns the implementation of `World.simulateInvocation` for a host. */
  simulatorFor(host: string): (invocation: SimulatedInvocation) => void {
    const random = this.#cluster.random.fork(`invocations ${host}`);
    return (invocation) => {
      const { name, object, key, input, signal, after, finish } = invocation;
      const hits = (type: WorkFault['type'], when?: string) => this.#hits(type, object, name, when);
      const failure = () => ({ error: new TroupeError('TIMEOUT', `${name} failed with a simulated fault`) });
      const wait = (extraMs: number, run: () => void): void => {
        const timer = after(1 + random.below(MAX_WORK_MS) + extraMs, run);
        signal.addEventListener('abort', () => timer.cancel());
      };
      if (hits('invocation-failure', 'before').length > 0) return wait(0, () => finish(failure()));
      WORK_NOTES.set(signal, {});
      invocation.start((result, usesKey) => {
        this.#cluster.trace.effect(host, object, name, `${input} ${Object.keys(result)}`);
        const confirm = 'output' in result ? this.#noteDone(invocation, usesKey) : undefined;
        this.#crashAfter(`${key} ${name}`, object, name, host);
        const delayMs = hits('invocation-delay').reduce(
          (sum, one) => sum + ('delayMs' in one ? one.delayMs : 0),
          0,
        );
        const isLost = confirm && hits('invocation-failure', 'after').length > 0;
        wait(delayMs, () => {
          if (!isLost) confirm?.();
          finish(isLost ? failure() : result);
        });
      });
    };
  }

  /** An entry of `effects` has run. It has no key, so each run counts. */
  noteEffect(host: string, object: KubeObject, name: string, input: string): void {
    this.#count(object, name, this.#runs, input);
    this.#crashAfter(`${object.metadata.uid} ${name} ${input}`, object, name, host);
  }

  /** The actor of a user's kind has committed another state. */
  noteTransition(key: string, revision: number, object: KubeObject): void {
    if (this.#faults.size > 0)
      this.#crashAfter(`${key} ${revision}`, object, undefined, this.#cluster.hostOf(key));
  }

  /** Returns the function to call when the actor gets the result. */
  #noteDone({ name, object, key, input, signal }: SimulatedInvocation, usesKey: boolean): () => void {
    if (!this.#count(object, name, usesKey ? key : this.#runs, input)) return () => {};
    const { handler, usesKey: readsKey = !handler && usesKey } = WORK_NOTES.get(signal)!;
    const own = { work: `${name} ${input}`, key, signal };
    const { repeat, confirm } = this.#lost.noteDone(object.metadata.uid!, own, readsKey);
    const label = labelOf(object);
    if (repeat === 'no-key') {
      const source = handler ? "the context's key" : 'invocationOf(self).key';
      const advice = `If it changes anything outside, pass ${source} as an idempotency key`;
      this.#notes.warnings.add(
        `${handler?.name ?? name} of ${object.kind} ran again after its result was lost. ${advice}`,
      );
    } else if (repeat) {
      const message = `${name} of ${label} ran twice under different keys, because the first result was lost`;
      this.repeated.push({ subject: label, message, related: [label] });
    }
    return confirm;
  }

  /** Returns false if the run is not tracked. */
  #count(object: KubeObject, name: string, key: string | number, input: string): boolean {
    if (++this.#runs > MAX_TRACKED) {
      this.#notes.gaps.add(
        `only the first ${MAX_TRACKED} runs of invocations and effects were checked. Shorten the run`,
      );
      return false;
    }
    const id = `${object.metadata.uid} ${name}`;
    const tally = this.#tallies.get(id) ?? {
      object: labelOf(object),
      name,
      keys: new Set(),
      inputs: new Set(),
    };
    this.#tallies.set(id, tally);
    tally.keys.add(key);
    tally.inputs.add(input);
    return true;
  }

  #crashAfter(step: string, object: KubeObject, name: string | undefined, host: string | undefined): void {
    const member = this.#hosts().get(host ?? '');
    if (!member || this.#crashed.has(step) || this.#hits('step-crash', object, name).length === 0) return;
    this.#crashed.add(step);
    const { clock } = this.#cluster;
    clock.after(0, () => {
      const restart = member.startOutage();
      clock.after(RESTART_MS, () => void restart());
    });
  }

  /** The active faults that hit this work, or this transition if it has no `name`. Each counts the hit. */
  #hits(type: WorkFault['type'], { kind }: KubeObject, name: string | undefined, when?: string): WorkFault[] {
    return [...this.#faults].flatMap(({ fault, injection: { random, hit } }) => {
      if (fault.type !== type || (fault.kind ?? kind) !== kind) return [];
      if (('invocation' in fault && fault.invocation !== name) || ('when' in fault && fault.when !== when))
        return [];
      if (random.next() * 100 >= fault.percent) return [];
      hit(`${name ?? 'a transition'} of ${kind}`);
      return [fault];
    });
  }
}

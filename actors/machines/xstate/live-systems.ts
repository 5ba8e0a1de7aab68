// Keeps the xstate system of an actor between its steps, which saves restoring it for each event.
//
// A system is found by the identity of the context that its last step produced, and only once. So it lives as long as
// the activation caches that record. A step that throws loses its system, and so does a commit that fails, because the
// actor then reads its record again.
import type { State } from '../record/stored-machine.ts';
import type { System } from './system.ts';

export class LiveSystems {
  private readonly byContext = new WeakMap<
    object,
    Pick<State, 'id' | 'value' | 'machine'> & { system: System }
  >();

  /** `state` is the stored form of the system. */
  keep({ id, context, value, machine }: State, system: System): void {
    this.byContext.set(context, { id, value, machine, system });
  }

  take({ id, context, value, machine }: State): System | undefined {
    const kept = this.byContext.get(context);
    this.byContext.delete(context);
    return kept && kept.id === id && kept.value === value && kept.machine === machine
      ? kept.system
      : undefined;
  }
}

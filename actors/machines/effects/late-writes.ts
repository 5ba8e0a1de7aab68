// Finds writes to the `state` of a handler or a mutation that has returned, by comparing it again later.
//
// A proxy would slow every run, and `structuredClone` refuses one. A missing `await` is in the code, so it recurs, and
// a sample of each method's runs finds it at a cost that does not grow with their rate.

import { orElse } from '../../../schemas/errors.ts';
import type { DurableOwner } from '../definition/definition.ts';
import type { ReturnedState } from '../record/stored-call.ts';
import { toJson } from '../xstate/json.ts';

/** The pause before each comparison. */
const PAUSES_MS = [1_000, 9_000];
/** For each method. A state has at most 256 KiB. */
const MAX_WATCHED = 4;

/** By host, and by kind and method, the number of states that are being watched. */
const watched = new WeakMap<object, Map<string, number>>();

export function watchState({ host, actor }: DurableOwner, returned: ReturnedState): void {
  if (!watched.has(host)) watched.set(host, new Map());
  const counts = watched.get(host)!;
  const name = `${actor.id.plural} ${returned.method}`;
  const count = counts.get(name) ?? 0;
  if (count >= MAX_WATCHED) return;
  counts.set(name, count + 1);
  void compareLater(host, returned).then(() => counts.set(name, counts.get(name)! - 1));
}

async function compareLater(host: DurableOwner['host'], { state, onChange }: ReturnedState): Promise<void> {
  const text = () => orElse(undefined, () => JSON.stringify(toJson(state, 'state', () => {})));
  const returned = text();
  for (const pauseMs of PAUSES_MS) {
    await host.world.clock.sleep(pauseMs, host.stopped);
    if (text() !== returned) return onChange();
  }
}

// Notes whether an upgrade has run the user's code on an actor's data. If it has not, its outcome is the same for all
// actors of that shape. Upgrades are synchronous, so one variable serves all actors.

let uses = 0;

/** Call it before an upgrade runs a guard, an action or another function that gets the context. */
export function noteDataUse(): void {
  uses += 1;
}

/** True if `test` returns true, and has not used an actor's data. */
export function holdsForAnyData(test: () => boolean): boolean {
  const before = uses;
  try {
    return test() && uses === before;
  } catch {
    return false;
  }
}

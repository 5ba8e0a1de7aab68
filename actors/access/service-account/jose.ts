// Loads jose on first use. It signs and verifies on other threads, for which a simulated clock must wait.
import { computed } from '../../../messaging/system/settled.ts';

/** `use` may await only jose. */
export function withJose<T>(use: (jose: typeof import('jose')) => Promise<T>): Promise<T> {
  return computed(import('jose').then(use));
}

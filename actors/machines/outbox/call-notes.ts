// What one run knows of each of its calls: whether it has failed, and whether any code has asked for its outcome.

import type { CallLabel, EventMessage } from '../../runtime/index.ts';
import type { CallNote } from '../definition/outbox-protocol.ts';

/**
 * Each commit stores the labels. Beyond `all`, each kind and method gets one only for its first call with a key, and
 * for its first without.
 */
const MAX_LABELS = { all: 20, firstOfMethod: 40 };
const NOTE = Symbol('note');

/** By the prototype of a promise. */
const watchers = new WeakMap<object, object>();

/**
 * Sets `note.isAwaited` when code awaits the promise or adds a callback, since both read its `constructor`. A subclass
 * would delay each `await`, and cut off the async stack of an error.
 */
export function watchAwait<T>(promise: Promise<T>, note: CallNote): Promise<T> {
  const prototype = Object.getPrototypeOf(promise);
  if (!watchers.has(prototype)) {
    const get = function (this: { [NOTE]?: CallNote }) {
      if (this[NOTE]) this[NOTE].isAwaited = true;
      return prototype.constructor;
    };
    watchers.set(prototype, Object.create(prototype, { constructor: { get } }));
  }
  return Object.setPrototypeOf(
    Object.defineProperty(promise, NOTE, { value: note }),
    watchers.get(prototype)!,
  );
}

export function kindAndMethod(to: string, method: string): string {
  return `${to.slice(0, to.indexOf('.'))} ${method}`;
}

/** Decides which calls of one run are stored with their receiver and their method. */
export class Labels {
  private count = 0;
  private readonly methods = new Set<string>();

  next({ to, event }: EventMessage, hasKey = false): CallLabel | undefined {
    if (this.count >= MAX_LABELS.firstOfMethod) return undefined;
    const method = `${hasKey} ${kindAndMethod(to, event.type)}`;
    if (this.count >= MAX_LABELS.all && this.methods.has(method)) return undefined;
    this.count += 1;
    this.methods.add(method);
    return { to, method: event.type };
  }
}

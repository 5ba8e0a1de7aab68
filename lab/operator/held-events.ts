// Watch events that the proxy holds back, and the merging of those that a client would not see after a new list.
import type { KubeObject } from '../../schemas/object.ts';

export interface WatchEvent {
  readonly type: string;
  readonly object: KubeObject;
}

export class HeldEvents {
  readonly #skips: boolean;
  /** By the function that sends the events of their watch. */
  readonly #queues = new Map<(event: WatchEvent) => void, WatchEvent[]>();

  /** With `skips`, only the last event of each object is delivered. */
  constructor(skips: boolean) {
    this.#skips = skips;
  }

  isHolding(send: (event: WatchEvent) => void): boolean {
    return this.#queues.has(send);
  }

  add(send: (event: WatchEvent) => void, event: WatchEvent): void {
    if (!this.#queues.has(send)) this.#queues.set(send, []);
    this.#queues.get(send)!.push(event);
  }

  release(): void {
    for (const [send, events] of this.#queues)
      for (const event of this.#skips ? lastOfEachObject(events) : events) send(event);
  }
}

/** An object that was added meanwhile is still new to the client, and one that has also gone is never seen. */
export function lastOfEachObject(events: readonly WatchEvent[]): WatchEvent[] {
  const last = new Map<unknown, WatchEvent>();
  for (const event of events) {
    const key = event.object.metadata?.uid ?? event.type;
    const isNew = last.get(key)?.type === 'ADDED';
    last.delete(key);
    if (!isNew) last.set(key, event);
    else if (event.type !== 'DELETED') last.set(key, { ...event, type: 'ADDED' });
  }
  return [...last.values()];
}

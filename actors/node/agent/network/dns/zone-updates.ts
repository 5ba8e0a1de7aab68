// The records that an agent sends to its DNS process, and the view that the process builds from them. Pure.
import type { NamesView, ServiceNames } from './service-names.ts';

type Entries = [string, readonly string[]][];
type NamesJson = Omit<ServiceNames, 'hosts' | 'reverse'> & {
  readonly hosts: Entries;
  readonly reverse: Entries;
};

export interface ZoneUpdate {
  /** By `namespace/name`. Null stands for a Service without records. */
  readonly services: Readonly<Record<string, NamesJson | null>>;
  /** The update lists every Service, so all others are removed. */
  readonly isComplete: boolean;
}

/** Without `keys`, the update is complete. A view that has not synced changes no record. */
export function zoneUpdateOf(view: NamesView, keys?: Iterable<string>): ZoneUpdate {
  const services: Record<string, NamesJson | null> = {};
  if (!view.hasSynced) return { services, isComplete: false };
  for (const key of keys ?? view.keys()) {
    const names = view.names(key);
    services[key] = names ? { ...names, hosts: [...names.hosts], reverse: [...names.reverse] } : null;
  }
  return { services, isComplete: keys === undefined };
}

export class ReceivedNames implements NamesView {
  hasSynced = false;
  private readonly services = new Map<string, ServiceNames>();
  private readonly listeners = new Set<(key: string) => void>();

  keys(): Iterable<string> {
    return this.services.keys();
  }

  names(key: string): ServiceNames | undefined {
    return this.services.get(key);
  }

  onChange(listener: (key: string) => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  apply({ services, isComplete }: ZoneUpdate): void {
    for (const key of new Set([...(isComplete ? this.keys() : []), ...Object.keys(services)])) {
      const names = services[key];
      if (names)
        this.services.set(key, { ...names, hosts: new Map(names.hosts), reverse: new Map(names.reverse) });
      else this.services.delete(key);
      for (const listener of this.listeners) listener(key);
    }
    this.hasSynced ||= isComplete;
  }
}

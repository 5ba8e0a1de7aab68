// The address of each shard's owner, for all kinds under a cluster name. It follows the leases. Their watch can lag or
// be served by a stale server, so after a failed request the directory also reads the heartbeats of that shard group.
import { backgroundOf } from '../../../messaging/background-clock.ts';
import type { World } from '../../../messaging/ports.ts';
import { isAddress, ownersHeader } from '../../../messaging/replica-address.ts';
import { heartbeatIn } from './heartbeat.ts';
import { subjectsFor } from './shard-groups.ts';

const LISTEN_MS = 5_000;

export interface ShardId {
  /** Undefined for the built-in kinds. */
  readonly group: string | undefined;
  readonly shard: number;
}

interface Owner {
  /** Undefined if the owner belongs to a cluster, and so subscribes to each of its shards. */
  readonly address?: string;
}

export class ShardDirectory {
  private readonly world: World;
  private readonly cluster: string;
  private readonly groups = new Map<ShardId['group'], Map<number, Owner>>();
  private readonly headers = new Map<ShardId['group'], string>();
  /** The functions that stop reading a group's heartbeats. */
  private readonly listeners = new Map<ShardId['group'], () => void>();
  private isClosed = false;

  constructor(world: World, cluster: string) {
    this.world = world;
    this.cluster = cluster;
  }

  get({ group, shard }: ShardId): Owner | undefined {
    return this.groups.get(group)?.get(shard);
  }

  hasGroup(group: ShardId['group']): boolean {
    return this.groups.has(group);
  }

  set({ group, shard }: ShardId, owner: Owner | undefined): void {
    const owners = this.groups.get(group) ?? new Map<number, Owner>();
    this.groups.set(group, owners);
    this.headers.delete(group);
    if (owner) owners.set(shard, owner);
    else owners.delete(shard);
  }

  /** The owners of a group, as the value of `Troupe-Owners`. */
  header(group: string, shards: number): string {
    if (!this.headers.has(group)) {
      const owners = Array.from({ length: shards }, (_, shard) => this.get({ group, shard })?.address);
      this.headers.set(group, ownersHeader(owners));
    }
    return this.headers.get(group)!;
  }

  /** Call it when a request has not reached the owner of one of the group's shards. */
  doubt(group: ShardId['group']): void {
    const { bus, clock } = this.world;
    if (this.isClosed || this.listeners.has(group) || bus.status === 'closed') return;
    const subjects = subjectsFor(this.cluster, group);
    const heartbeats = bus.subscribe(subjects.hostBeats, (message) => {
      const { state, holds, address } = heartbeatIn(message, subjects) ?? {};
      if ((state !== 'serving' && state !== 'leaving') || !Array.isArray(holds)) return;
      const owner = isAddress(address) ? { address } : {};
      for (const shard of holds) this.set({ group, shard }, owner);
    });
    const stop = () => {
      heartbeats.unsubscribe();
      timer.cancel();
      this.listeners.delete(group);
    };
    const timer = backgroundOf(clock).after(LISTEN_MS, stop);
    this.listeners.set(group, stop);
  }

  close(): void {
    this.isClosed = true;
    for (const stop of this.listeners.values()) stop();
  }
}

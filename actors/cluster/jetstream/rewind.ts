// How a consumer goes back to an earlier position, and keeps it afterwards. Pure.
import { supports } from '../../../messaging/nats/features.ts';
import type { Config } from '../../../schemas/jetstream/config.ts';

/** If false, the consumer must be created again with {@link startAfter}. Servers state their version since 2.11. */
export function canReset({ metadata, deliver_policy }: Config): boolean {
  const version = (metadata as Record<string, string> | undefined)?.['_nats.ver'];
  return deliver_policy === 'all' && version !== undefined && supports(version, 'consumerReset');
}

export function startAfter(position: number): Config {
  return { deliver_policy: 'by_start_sequence', opt_start_seq: position + 1, opt_start_time: undefined };
}

/** A restore can create a consumer again at a position. JetStream cannot change that start to the one in the spec. */
export function keptStart(live: Config | undefined): Config | undefined {
  return live?.deliver_policy === 'by_start_sequence'
    ? startAfter(Number(live.opt_start_seq) - 1)
    : undefined;
}

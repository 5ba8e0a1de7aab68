// Warns while the request IDs of an actor take much of their room, long before it refuses new ones.

import type { Clock, World } from '../../../messaging/ports.ts';

const WARNING_SHARE = 0.5;

/** For the actors of one kind on one host. */
export class RequestIdUsage {
  private readonly kind: string;
  /** By retention, the actor that was last found above the share, and when its IDs will have expired. */
  private readonly crowded = new Map<number, { readonly key: string; readonly untilMs: number }>();

  constructor(kind: string) {
    this.kind = kind;
  }

  /** Call it for each new ID, with the share of `maxBytes` that the actor's IDs of this retention take. */
  observe(key: string, share: number, retentionMs: number, { clock, trace }: World): void {
    if (share < WARNING_SHARE) {
      if (this.crowded.get(retentionMs)?.key === key) this.crowded.delete(retentionMs);
      return;
    }
    if (!this.warning(clock)) trace.log('warn', this.text, { key });
    this.crowded.set(retentionMs, { key, untilMs: clock.now() + retentionMs });
  }

  /** A health check is often public, so only the log names the actor. */
  warning(clock: Clock): string | undefined {
    for (const { untilMs } of this.crowded.values()) if (untilMs > clock.now()) return this.text;
    return undefined;
  }

  private get text(): string {
    return (
      `an actor of the kind ${this.kind} has used over half of its room for request IDs, and refuses new ones when ` +
      'that is full; give IDs only to requests that can be repeated, ' +
      'shorten requestIds.retention, or raise requestIds.maxBytes'
    );
  }
}

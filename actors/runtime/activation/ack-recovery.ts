// Removes the entries of an active receiver whose acks were lost, such as in a crash of the sender's host.
import type { Timer } from '../../../messaging/ports.ts';
import { MAX_ACKS, stampOf } from '../ledger/deliveries.ts';
import { FORGET } from '../message.ts';
import { type NamedSender, namedSenders, readAcks } from '../store/record/lost-acks.ts';
import type { ActiveActor } from './cached-record.ts';

/** An ack normally arrives well within this time, so that no sender's record is read. */
const CHECK_AFTER_MS = 10_000;

export class AckRecovery {
  private readonly actor: ActiveActor;
  /** Set until its check has ended. */
  private timer: Timer | undefined;

  constructor(actor: ActiveActor) {
    this.actor = actor;
  }

  /** Call it after each load and each commit. */
  schedule(): void {
    const { cache, host, closed } = this.actor;
    if (this.timer || closed) return;
    const senders = namedSenders(cache.outcomes?.deliveries);
    if (senders.length === 0) return;
    this.timer = host.world.clock.after(CHECK_AFTER_MS, async () => {
      await this.check(senders);
      this.timer = undefined;
      this.schedule();
    });
  }

  close(): void {
    this.timer?.cancel();
  }

  private async check(senders: readonly NamedSender[]): Promise<void> {
    const { cache, host } = this.actor;
    const { epoch } = host.view;
    const entries = cache.outcomes?.deliveries?.senders;
    const overdue = senders.filter(({ sender, sequence }) => entries?.[sender]?.[0] === sequence);
    const list = await readAcks(host.bucket, overdue.slice(0, MAX_ACKS));
    if (list.length === 0) return;
    this.actor.deliver({
      origin: { type: 'outbox', identity: stampOf(list[0]!) },
      event: { type: FORGET },
      id: host.nextId(),
      options: { acks: { list, epoch } },
      answer: () => {},
    });
  }
}

// Subscribes to the mailbox subjects of the shards that a host holds: those for actors and hosts, and those under each
// node's prefix. A node's identity is taken from the subject, which NATS lets no other node use, and never from the
// headers. The listener only authorizes and delivers messages.
import { asTroupeError, HEADER } from '../../../messaging/envelope.ts';
import type { ActorId } from '../../../messaging/identity.ts';
import type { Bus, Clock, Message, Subscription, Trace } from '../../../messaging/ports.ts';
import { parseMail, type Subjects } from '../../../messaging/subjects.ts';
import { mailOf, respond } from '../activation/letters.ts';
import type { Answer, Mail } from '../activation/mailbox.ts';
import type { NodeRules } from '../api/node-rules.ts';
import { numberOf } from '../api/requests.ts';

export interface MailroomOptions {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly subjects: Subjects;
  /** The authorization rules for nodes. Without them, the node subjects are not subscribed. */
  readonly rules: NodeRules | undefined;
  readonly newId: () => string;
  readonly deliver: (id: ActorId, mail: Mail) => void;
}

export class Mailroom {
  private readonly options: MailroomOptions;

  constructor(options: MailroomOptions) {
    this.options = options;
  }

  /** Subscribes to the mailboxes of a shard. */
  listen(shard: number): Subscription {
    const { bus, subjects, rules } = this.options;
    const mine = [subjects.mailShard(shard)];
    if (rules) mine.push(subjects.fromNodes.mailShard(shard));
    const open = mine.map((subject) => bus.subscribe(subject, (message) => this.receive(message)));
    return {
      unsubscribe() {
        for (const one of open) one.unsubscribe();
      },
      async drain() {
        await Promise.all(open.map((one) => one.drain()));
      },
    };
  }

  private receive(message: Message): void {
    const { clock, trace, rules, newId, deliver } = this.options;
    const answer = (given: Answer) => respond(message, given, trace);
    const refuse = (error: unknown) => answer({ ok: false, error: asTroupeError(error) });
    try {
      const { node, plural, namespace, name } = parseMail(message.subject);
      const id = { plural, namespace, name };
      const mail = mailOf(message, answer, newId, clock.monotonic());
      const pass = () =>
        deliver(id, node === undefined ? mail : { ...mail, from: `node/${node}`, user: undefined });
      const epoch = numberOf(message.headers[HEADER.epoch]);
      const judged = node === undefined ? undefined : rules!.mayTell(node, id, mail.event, epoch);
      if (judged) judged.then(pass).catch(refuse);
      else pass();
    } catch (error) {
      refuse(error);
    }
  }
}

// Decides what happens to each message and store operation, by combining the rules of all active faults.
import { RuleSet } from '../../messaging/memory/fault-rules.ts';
import type { MessageFate, NetworkFaults, WriteFate } from '../../messaging/memory/index.ts';
import type { Message } from '../../messaging/ports.ts';
import type { SimTrace } from './trace.ts';

/** The newest rule comes first. Every rule sees a message or a write, so that their effects combine. */
export class NetworkRules extends RuleSet {
  readonly #trace: SimTrace;

  constructor(trace: SimTrace) {
    super();
    this.#trace = trace;
  }

  /** Returns the function that removes the rule. */
  add(rule: NetworkFaults): () => void {
    this.rules = [rule, ...this.rules];
    return () => {
      this.rules = this.rules.filter((other) => other !== rule);
    };
  }

  /** A drop wins, and delays add up. */
  override onMessage(from: string, to: string, subject: string, message?: Message): MessageFate {
    let delayMs = 0;
    let repeat: { copies: number; delayMs: number } | undefined;
    for (const rule of this.rules) {
      const fate = rule.onMessage?.(from, to, subject) ?? 'deliver';
      if (fate === 'deliver') continue;
      if (fate === 'drop') {
        this.#trace.message(from, to, message!, 'dropped', 0);
        return fate;
      }
      if ('copies' in fate) repeat = fate;
      else delayMs += fate.delayMs;
    }
    this.#trace.message(from, to, message!, repeat ? 'duplicated' : 'delivered', delayMs);
    if (repeat) return { copies: repeat.copies, delayMs: repeat.delayMs, firstDelayMs: delayMs };
    return delayMs > 0 ? { delayMs } : 'deliver';
  }

  /** A write that one rule blocks is not stored, even if another would only lose its acknowledgement. */
  override onWrite(client: string, bucket: string, key: string): WriteFate {
    const fates = this.rules.map((rule) => rule.onWrite?.(client, bucket, key) ?? 'ok');
    return fates.includes('loseRequest') ? 'loseRequest' : (fates.find((fate) => fate !== 'ok') ?? 'ok');
  }
}

// Decides what happens to each message and store operation, by combining the rules of all active faults.
import type {
  MessageFate,
  NetworkFaults,
  ReadFate,
  WatchFate,
  WriteFate,
} from '../../messaging/memory/index.ts';
import type { Message } from '../../messaging/ports.ts';
import type { SimTrace } from './trace.ts';

export class NetworkRules implements NetworkFaults {
  readonly #trace: SimTrace;
  /** Newest first. For a store operation, the first rule that interferes decides. */
  #rules: readonly NetworkFaults[] = [];
  #disconnecting: readonly NetworkFaults[] = [];

  constructor(trace: SimTrace) {
    this.#trace = trace;
  }

  /** Returns the function that removes the rule. */
  add(rule: NetworkFaults): () => void {
    const set = (rules: readonly NetworkFaults[]): void => {
      this.#rules = rules;
      this.#disconnecting = rules.filter(({ connected }) => connected);
    };
    set([rule, ...this.#rules]);
    return () => set(this.#rules.filter((other) => other !== rule));
  }

  connected(client: string): boolean {
    for (const rule of this.#disconnecting) if (!rule.connected!(client)) return false;
    return true;
  }

  /** A drop wins, and delays add up. */
  onMessage(from: string, to: string, subject: string, message?: Message): MessageFate {
    let delayMs = 0;
    let repeat: { copies: number; delayMs: number } | undefined;
    for (const rule of this.#rules) {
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
  onWrite(client: string, bucket: string, key: string): WriteFate {
    const fates = this.#rules.map((rule) => rule.onWrite?.(client, bucket, key) ?? 'ok');
    return fates.includes('loseRequest') ? 'loseRequest' : (fates.find((fate) => fate !== 'ok') ?? 'ok');
  }

  onRead(client: string, bucket: string, key: string): ReadFate {
    return this.#first((rule) => rule.onRead?.(client, bucket, key));
  }

  onWatch(client: string, bucket: string, key: string): WatchFate {
    return this.#first((rule) => rule.onWatch?.(client, bucket, key));
  }

  #first<Fate>(ask: (rule: NetworkFaults) => Fate | undefined): Fate | 'ok' {
    for (const rule of this.#rules) {
      const fate = ask(rule) ?? 'ok';
      if (fate !== 'ok') return fate;
    }
    return 'ok';
  }
}

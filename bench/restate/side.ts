// One side of the comparison, which has durable counters, pages, chats and a saga, and what the sides share.
import { randomBytes } from 'node:crypto';

export const TIMER_MS = 10;
export const PAGE_TEXT = randomBytes(15_000).toString('base64');
export const CHAT_MESSAGE = PAGE_TEXT.slice(0, 200);

export interface OrderRequest {
  readonly counter: string;
  readonly cents: number;
}

export interface Counters {
  /** Resolves when the increment is durable. A plain counter applies it once for each `requestId`. */
  add(name: string, requestId?: string): Promise<unknown>;
  count(name: string): Promise<number>;
}

export interface Side extends Counters, AsyncDisposable {
  /** The process that runs the actors' code, and those that store their data. */
  readonly pids: { readonly code: number; readonly servers: readonly number[] };
  /** Each count is stored in one value with `PAGE_TEXT`. */
  readonly pages: Counters;
  /** `add` appends `CHAT_MESSAGE`, and `count` is the number of messages. */
  readonly chats: Counters;
  /** Runs a saga that increments a counter, calls `charge` and waits for a timer. Resolves to the stored receipt. */
  order(name: string, request: OrderRequest): Promise<string | undefined>;
}

/** Stands for a call to a payment provider, and resolves to its receipt. */
export async function charge(cents: number): Promise<string> {
  return `paid ${cents}`;
}

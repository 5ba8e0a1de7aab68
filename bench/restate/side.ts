// One side of the comparison, which has durable counters and a saga, and the parts of the saga that the sides share.
export const TIMER_MS = 10;

export interface OrderRequest {
  readonly counter: string;
  readonly cents: number;
}

export interface Side extends AsyncDisposable {
  /** Resolves when the increment is durable. */
  add(name: string): Promise<unknown>;
  count(name: string): Promise<number>;
  /** Runs a saga that increments a counter, calls `charge` and waits for a timer. Resolves to the stored receipt. */
  order(name: string, request: OrderRequest): Promise<string | undefined>;
}

/** Stands for a call to a payment provider, and resolves to its receipt. */
export async function charge(cents: number): Promise<string> {
  return `paid ${cents}`;
}

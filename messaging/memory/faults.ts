// The fault injection hooks of the memory network. A hook is called before each delivery, write, read and watched
// entry. If the hook is absent or returns nothing, the operation succeeds.
import type { Message } from '../ports.ts';

/**
 * The fault for one delivery. `copies` arrive `delayMs` apart, the first after `firstDelayMs` (default: immediately).
 */
export type MessageFate =
  | 'deliver'
  | 'drop'
  | { delayMs: number }
  | { copies: number; delayMs: number; firstDelayMs?: number };

/**
 * The fault for one write. `loseRequest`: it is never stored. `loseReply`: it is stored, but not acknowledged. In both
 * cases the writer gets UNSURE after {@link MemoryNetworkOptions.writeTimeoutMs}. `delayMs` delays storing the write,
 * and `replyDelayMs` delays its acknowledgement. With a long enough delay, a write is stored after its writer has timed
 * out.
 */
export type WriteFate = 'ok' | 'loseRequest' | 'loseReply' | { delayMs: number; replyDelayMs?: number };

/**
 * The fault for one read. `lose`: TIMEOUT. `before`: a deposed leader that is unaware of it responds, so the newest
 * value of a key is missing, and a read that needs a quorum fails with UNAVAILABLE.
 */
export type ReadFate = 'ok' | 'lose' | 'before' | { delayMs: number };

/** The fault for one watched entry. `break`: the server loses the watch, which must be re-created. */
export type WatchFate = 'ok' | 'break' | { delayMs: number };

export interface NetworkFaults {
  /** `from` and `to` are client names. Also called for replies, whose subject starts with `_INBOX.`. */
  onMessage?(from: string, to: string, subject: string, message?: Message): MessageFate;
  onWrite?(client: string, bucket: string, key: string): WriteFate;
  onRead?(client: string, bucket: string, key: string): ReadFate;
  onWatch?(client: string, bucket: string, key: string): WatchFate;
  /** Returns false to disconnect the client. Call {@link MemoryNetwork.refresh} after the result changes. */
  connected?(client: string): boolean;
}

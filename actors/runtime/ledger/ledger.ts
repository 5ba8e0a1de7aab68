// The interface of the tables that detect duplicates. Each origin of a message has its own stored form, because their
// rules for forgetting differ. All are parts of the record's outcome table, so an outcome is stored by its own commit.

import type { Headers } from '../../../messaging/ports.ts';
import type { Status } from '../../../schemas/errors.ts';
import type { ActorMessage } from '../message.ts';

export interface Ledger<Identity, Table, Entry> {
  /**
   * Undefined if the message is new and there is room for it. Errors: `TOO_MANY_REQUESTS`; `GONE` or `TIMEOUT` if its
   * entry may have been dropped.
   */
  find(table: Table | undefined, identity: Identity, lookup: Lookup): Duplicate | undefined;
  /** What the message's commit adds to the table. */
  entry(identity: Identity, message: ActorMessage, result: Result, nowMs: number): Entry;
}

export interface Lookup {
  readonly message: ActorMessage;
  readonly key: string;
  readonly nowMs: number;
  /** The revision of the record or of its deletion. */
  readonly revision: number;
  /** The IDs of the messages that created the record and that last changed it. */
  readonly commits: { readonly createdBy: string; readonly applied: string } | undefined;
}

/** The reply to a message. */
export interface Result {
  readonly value?: unknown;
  readonly headers?: Headers;
  readonly refusal?: Status;
}

/** Where the reply to the first copy is. */
export type Duplicate =
  | { readonly in: 'current' }
  | { readonly in: 'version'; readonly revision: number; readonly isRefusal: boolean }
  | { readonly in: 'table'; readonly isRefusal: boolean; readonly result?: Result };

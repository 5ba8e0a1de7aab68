// What `troupe/browser` and the HTTP handler exchange besides snapshots.
//
// A page has one stream of server-sent events, with a channel for each actor, log and wait. It requests each channel at
// the actor's own route, so the application's middleware, `authorize` and the handle's `fetch` apply to it as to any
// request. Only the Accept header differs, and a replica that does not know it answers with a stream of its own:
//
//   PAGE                             A slow ask may be answered with 202 and `pending`, to be continued in a channel.
//   PAGE;channel=1                   The response is a shared stream. Its first event, `open`, has its address.
//   PAGE;channel=2;join=<address>    The response is 202 with `joined`, and the messages go to that stream.
//   PAGE;channel=2;leave=<address>   Ends the channel.
//
// In a shared stream, a message has the field `channel`. A channel's last event is `end`.

export const PAGE = 'application/vnd.troupe.page';

/**
 * If the request that opens a stream accepts this type, a `patch` event can replace any snapshot but a channel's first.
 * A request to join omits it, because CORS needs the server's permission for an Accept header of over 128 bytes.
 */
export const PATCH = 'application/vnd.troupe.patch';

/** The data of a `patch` event. Its parts, joined, are a snapshot's JSON. A range is one of the last snapshot's. */
export type TextPatch = readonly (string | readonly [start: number, end: number])[];

/** The data of a `progress` event. A name that it lacks has ended. */
export interface ProgressUpdate {
  /** By name, `text` replaces what follows the first `at` UTF-16 code units. */
  readonly texts: Readonly<Record<string, { readonly at: number; readonly text: string }>>;
  /** True if the next message is a snapshot that belongs with this update. */
  readonly hasSnapshot?: boolean | undefined;
}

/** Consecutive entries of a log, without those that `publicLog` hides. */
export interface PublicLogRange<Entry = unknown> {
  /** Of the log, or empty if the actor does not exist. */
  readonly uid: string;
  /** The positions of the oldest and the newest entry of the whole log. */
  readonly first: number;
  readonly last: number;
  /** The positions that this range covers, also with hidden entries. */
  readonly from: number;
  readonly through: number;
  readonly entries: readonly { readonly position: number; readonly value: Entry }[];
  /** The reader must first discard its entries after this position. */
  readonly droppedAfter?: number;
  /** The parameters that read the selected entries that did not fit. */
  readonly next?: object;
}

/** The one message of a call's channel: the response that its request would have got. */
export interface CarriedResponse {
  readonly status: number;
  readonly body: unknown;
}

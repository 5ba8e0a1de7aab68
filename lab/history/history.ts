// The history of the requests that clients sent and the replies that they received. Every write stamps its object with
// the ID of its request, so each stored version identifies the request that produced it.

/** Besides `writer`, a write sets one of this many fields, and must leave the others as they are. */
export const FIELDS = 4;

export type PatchVerb = 'merge-patch' | 'json-patch' | 'strategic-patch';
/** Verbs that send an event to the actor of a user-defined kind. Only the reply to `ask` contains the object. */
export type EventVerb = 'send' | 'ask';
export type Verb = 'get' | 'list' | 'create' | 'replace' | 'delete' | PatchVerb | EventVerb;

/** The position of an observation in the history. Unlike times in a simulation, no two are equal. */
export type Tick = number;

/** An object at one resourceVersion. */
export interface Version {
  readonly name: string;
  readonly uid: string;
  readonly revision: number;
  /** The ID of the request that wrote it. */
  readonly writer: number;
  /** For each field, the ID of the last request that set it, or 0. */
  readonly fields: readonly number[];
  /** The number of events that a counter has applied. */
  readonly count?: number;
}

export interface Operation {
  readonly id: number;
  readonly client: string;
  readonly verb: Verb;
  readonly plural: string;
  /** Empty for a list. */
  readonly name: string;
  /** The write must apply only to this revision. */
  readonly ifRevision?: number;
  /** The write must apply only to the version that this request wrote. */
  readonly ifWriter?: number;
  /** It was sent after all faults were healed, and is repeated until it succeeds. */
  readonly isFinal?: boolean;
  readonly startMs: number;
  readonly start: Tick;
  readonly end: Tick;
  /** The HTTP status, or 0 without a reply. */
  readonly status: number;
  readonly message?: string;
  /** The object of the reply, or the items of a list. */
  readonly objects: readonly Version[];
  /** The resourceVersion of a list. */
  readonly revision?: number;
  /** The object that a delete reports to have removed. */
  readonly deletedUid?: string;
}

export interface WatchEvent {
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED' | 'BOOKMARK';
  readonly revision: number;
  /** Absent for a bookmark. */
  readonly object?: Version;
  readonly tick: Tick;
  readonly atMs: number;
}

/** A watch that starts from a list, and is resumed after every break until it gets 410. */
export interface Watch {
  readonly list: Operation;
  readonly events: WatchEvent[];
  isExpired: boolean;
}

export interface History {
  readonly operations: readonly Operation[];
  readonly watches: readonly Watch[];
}

export const isRead = ({ verb }: Operation): boolean => verb === 'get' || verb === 'list';

export const isEvent = ({ verb }: Operation): boolean => verb === 'send' || verb === 'ask';

export const hasSucceeded = ({ status }: Operation): boolean => status >= 200 && status < 300;

/** The reply guarantees that the request was not applied, and never will be. */
export const isRefused = ({ status }: Operation): boolean =>
  (status >= 400 && status < 500) || status === 503;

export const keyOf = ({ plural, name }: { readonly plural: string; readonly name: string }): string =>
  `${plural}/${name}`;

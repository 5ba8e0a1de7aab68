// The messages that carry an invocation's progress to the processes that follow its actor. They are not stored and can
// be lost, so each says where its text belongs, and a reader that finds a gap asks for the whole text.

export interface ProgressPiece {
  /** The actor and its invocation. */
  readonly uid: string;
  readonly ref: number;
  readonly name: string;
  /**
   * The text of one edition only grows. Editions are ordered by the revision and the time at which their run started,
   * and then by a counter, so a former owner that still runs cannot replace its successor's text.
   */
  readonly edition: readonly [revision: number, startedAt: number, counter: number];
  readonly at: number;
  readonly text: string;
}

export const PROGRESS_LIMITS = {
  /** The UTF-16 code units of one text that followers get. */
  length: 262_144,
  /** As JSON, a piece has at most six times as many bytes, which fit in a NATS message. */
  pieceLength: 65_536,
  /** The texts of one invocation, and those that a follower gets of one actor. */
  texts: 32,
  /** Changes within this time share a message. */
  batchMs: 25,
  /** Requests for the whole text within this time share an answer. */
  resendMs: 100,
  /** The interval of the empty pieces from which a reader learns that it has lost the last one. */
  heartbeatMs: 2_000,
} as const;

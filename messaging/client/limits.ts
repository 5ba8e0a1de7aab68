// The client's limits, each with its unit and its reason.

export const CLIENT_LIMITS = {
  /** One request with all its repetitions: twice what a host allows itself for one. */
  requestMs: 30_000,
  /** One attempt; then the same message is sent again, since the host or the answer may be lost. */
  attemptMs: 5_000,
  /**
   * A read without an answer is asked once more after so long, beside the first, and again after ever longer: three
   * times within the second and a half that a lost server and its hosts go on being asked.
   */
  readAgainMs: 500,
  /** The same of all else, which costs a busy cluster more. */
  writeAgainMs: 1_500,
  /** A write that was not applied is sent again only if this much time is left for the reply. */
  replyMs: 1_000,
  againGrowth: 1.5,
  /** Wait after the first failed attempt; doubles up to {@link CLIENT_LIMITS.longestPauseMs}. */
  firstPauseMs: 50,
  longestPauseMs: 2_000,
  /** Hosts send a bookmark every 5 s; a watch silent for longer has lost its host and is opened anew. */
  watchIdleMs: 15_000,
  /** What a watch sent before something that has come is waited for so long; then it was lost. */
  watchLateMs: 1_000,
  /** Facts that may wait for their reader. */
  factsWaiting: 65_536,
  factsWaitingBytes: 64 * 1024 * 1024,
  /** Times a list is started before an expired snapshot becomes the caller's error. */
  listAttempts: 5,
  /** `until` when nothing else is said. */
  untilMs: 60_000,
  /** A wait that timed out reads Events for at most this long, and shows this many. */
  eventsMs: 1_000,
  eventsShown: 10,
} as const;

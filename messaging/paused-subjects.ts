// A stream is paused by giving its subjects a prefix, so that nothing is published to it. That removes no message,
// leaves consumers and other subscribers alone, and needs no state outside the stream on any server version.

const PAUSED = /^_TROUPE_DISK_FULL\.([^.]+)\./;

/** The ID of the server whose disk is full, if the stream is paused. */
export const pausedBy = (subjects: readonly string[] = []): string | undefined =>
  PAUSED.exec(subjects[0] ?? '')?.[1];

export const resumedSubjects = (subjects: readonly string[] = []): string[] =>
  subjects.map((subject) => subject.replace(PAUSED, ''));

export const pausedSubjects = (subjects: readonly string[], server: string): string[] =>
  resumedSubjects(subjects).map((subject) => `_TROUPE_DISK_FULL.${server}.${subject}`);

export const describePause = (stream: string): string =>
  `stream "${stream}" accepts no messages, because the disk of a NATS server is almost full: ` +
  'free space on it, or delete or limit a stream';

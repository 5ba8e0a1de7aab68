// Counters for the actors of one kind on one host.

export class ActorCounts {
  messages = 0;
  commits = 0;
  conflicts = 0;
  quarantines = 0;
  deadLetters = 0;
}

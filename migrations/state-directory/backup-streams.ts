// A backup schedule of 0.4.0 has no `streams`. It saves none until the user chooses, since the disk may lack room.

const UNDECIDED = {
  problem: 'scheduled backups lack streams, buckets, consumers and stored facts',
  remedy: 'restart with --backup-streams to include them, or with --no-backup-streams to keep it so',
};

/** What the user must be told about the schedule. Empty once the choice is made. */
export function undecidedStreams(schedule: { readonly streams?: boolean } | undefined): (typeof UNDECIDED)[] {
  return schedule && schedule.streams === undefined ? [UNDECIDED] : [];
}

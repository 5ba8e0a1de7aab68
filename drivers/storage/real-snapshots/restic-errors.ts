// Reads the error output of restic 0.14 and later. Pure.

/** The two lines of a frame of a Go stack trace. */
const FRAME = /^.*\n\t\S+:\d+.*$/gm;
const FATAL = /^Fatal: |repository is already locked/;
const RETRY = /returned error, retrying after [^:]+:/;
const UNREADABLE =
  /(?:could not|failed to) load snapshot ([\da-f]{8})|Ignoring "([\da-f]{8})\w*", could not load/;
const NO_SUCH_ID = /no matching ID found/;
const ABSENT = /does not exist|no such file/;

/** One line with the first error, which is the most specific, and the fatal one. */
export function plainCause(stderr: string): string {
  const lines = stderr
    .replaceAll(FRAME, '')
    .replaceAll(/:\n\s+/g, ': ')
    .replaceAll('\n(', ' (')
    .split('\n')
    .map((line) => line.trim())
    .filter(Boolean);
  const first = lines.find((line) => !RETRY.test(line)) ?? lines[0] ?? '';
  const fatal = lines.find((line) => FATAL.test(line)) ?? lines.at(-1) ?? '';
  return [...new Set([first, fatal])].map((line) => line.replaceAll(/^error: |Fatal: |\.$/g, '')).join('; ');
}

/** With `--json`, restic reports some errors as lines of JSON. */
export function withoutJson(stderr: string): string {
  return stderr.replaceAll(/^\{"message_type".*$/gm, (line) => {
    try {
      const { message, error } = JSON.parse(line);
      return message ?? error?.message ?? line;
    } catch {
      return line;
    }
  });
}

/** True if `restic snapshots` has failed at one snapshot, where 0.18 and earlier only warn. */
export function isAboutOneSnapshot(stderr: string): boolean {
  return UNREADABLE.test(stderr) || NO_SUCH_ID.test(stderr);
}

/** `restic snapshots` reports a file that it cannot read. It also reports one that has been deleted. */
export function unreadableIn(stderr: string): string[] {
  return stderr.split('\n').flatMap((line) => {
    const match = UNREADABLE.exec(line);
    return !match || ABSENT.test(line.slice(match.index)) ? [] : (match[1] ?? match[2]!);
  });
}

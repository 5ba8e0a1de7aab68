// Reads the error output of restic 0.14 to 0.18. Pure.

/** The two lines of a frame of a Go stack trace. */
const FRAME = /^.*\n\t\S+:\d+.*$/gm;
const FATAL = /^Fatal: |repository is already locked/;
const RETRY = /returned error, retrying after [^:]+:/;
const UNREADABLE =
  /(?:could not|failed to) load snapshot ([\da-f]{8})|Ignoring "([\da-f]{8})\w*", could not load/;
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

/** `restic snapshots` only warns of a file that it cannot read. It also warns of one that has been deleted. */
export function unreadableIn(stderr: string): string[] {
  return stderr.split('\n').flatMap((line) => {
    const [, id, requestedId] = UNREADABLE.exec(line) ?? [];
    return ABSENT.test(line) ? [] : (id ?? requestedId ?? []);
  });
}

// The version of Troupe that the CLI, the API and the nodes report. A spec checks that it matches package.json.
export const VERSION = '0.13.0-dev';

/** The number of this release, by which processes compare each other: 13 for 0.13.x. */
export const RELEASE = 13;

/** A release runs beside the one before it, and refuses older processes. */
export const OLDEST_PEER = RELEASE - 1;

/** True for a version of Troupe, such as `v0.4.0`, that is older than {@link OLDEST_PEER}. */
export function isRefusedVersion(version = ''): boolean {
  return Number(/^v0\.([1-9]\d*)\./.exec(version)?.[1]) < OLDEST_PEER;
}

/** The text for a process, such as `host "h1"`, that is older than {@link OLDEST_PEER}. */
export function olderProcessText(process: string, version = `0.${OLDEST_PEER - 1}.0 or older`): string {
  const [peer, own] = [`0.${OLDEST_PEER}`, `0.${RELEASE}`];
  return (
    `${process} runs Troupe ${version}, and ${own} runs only beside ${peer} or newer. ` +
    `Stop the older processes and start them with ${own}. Before a rolling upgrade through ${peer}, ` +
    'see docs/upgrading.md#which-releases-run-together'
  );
}

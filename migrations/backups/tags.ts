// The tags of backups in a repository. Those of 0.10.0 can have `twin`, and those of 0.8.0 have no `epoch`.

export interface FormerLabels {
  /** The name that a schedule of 0.10.0 took once it had found a second writer. */
  readonly twinName?: string;
}

export const formerLabelsIn = (tags: URLSearchParams): FormerLabels => ({
  twinName: tags.get('twin') ?? undefined,
});

export const formerTagsOf = ({ twinName }: FormerLabels) => ({ twin: twinName });

/** The name that tells two writers of one schedule apart. */
export const writerNameOf = ({ writer, twinName }: FormerLabels & { readonly writer?: string }) =>
  writer ?? twinName;

/** A part of `uploads.json`. */
export interface UntaggedUploads {
  /** The schedule owns its backups without an epoch up to this time. */
  readonly untaggedUntil?: number;
}

interface Upload {
  readonly name: string;
  readonly takenAt: number;
  readonly epoch?: number;
}

/** If 0.8.0 uploaded the schedule's last file in the current epoch, the backups up to that one are its own. */
export function untaggedUploads(
  { untaggedUntil }: UntaggedUploads,
  series: readonly Upload[],
  lastName: string | undefined,
  epochStartMs: number,
): UntaggedUploads {
  const last = series.find(
    ({ epoch, name, takenAt }) => epoch === undefined && name === lastName && takenAt >= epochStartMs,
  );
  return { untaggedUntil: last?.takenAt ?? untaggedUntil };
}

export const isOwnUntagged = ({ epoch, takenAt }: Upload, { untaggedUntil = -1 }: UntaggedUploads): boolean =>
  epoch === undefined && takenAt <= untaggedUntil;

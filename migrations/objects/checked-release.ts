// The annotation in which a user's kind describes the release that started last.

interface Lists {
  readonly invokes?: unknown;
  readonly releases?: unknown;
  readonly derived?: unknown;
}

/** No release has this digest, so none derives alike. */
const UNKNOWN_DERIVATION = { digest: '', releases: [] };

/** 0.3.0 writes none of these fields, and 0.4.0 no `derived`. */
export function withLists<Checked extends Lists>(checked: Checked): Checked {
  const { invokes, releases, derived } = checked;
  if (invokes && releases && derived) return checked;
  return {
    ...checked,
    invokes: invokes ?? [],
    releases: releases ?? [],
    derived: derived ?? UNKNOWN_DERIVATION,
  };
}

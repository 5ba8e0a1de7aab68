// The history retention of the benchmarks. An old store compacts as much as it writes, but with the default limit a
// benchmark would end before compaction begins.

/** The smallest limit. */
export const SHORT_HISTORY = { maxBytes: 2 ** 20 } as const;

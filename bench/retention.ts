/**
 * An old store compacts as much as it writes. With the default limit a benchmark would end before compaction begins, so
 * this is the smallest limit.
 */
export const SHORT_HISTORY = { maxBytes: 2 ** 20 } as const;

// The terms that the index of 0.5.0 lacks. Its checkpoint does not have their schema, so the first host adds them.

/** 0.5.0 does not index dead letters. */
export const ADDED_SCHEMAS: Readonly<Record<string, string>> = { deadletters: 'receiver' };

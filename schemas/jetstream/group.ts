// Separate from the kinds, so that a lookup by group does not load their schemas.
export const JETSTREAM_GROUP = 'jetstream.troupe.dev';

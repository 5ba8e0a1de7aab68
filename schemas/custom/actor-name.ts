// The object name of an actor's ID. Most IDs are their own name, such as `Ada@example.com`. Characters that cannot be
// in a URL's path segment or on a terminal are escaped as `~2F` or `~u2028`.

/** Longer names are shortened, so that two keys fit in the control line of the NATS protocol. */
export const MAX_NAME_BYTES = 512;
/** Separates the start of a shortened name from the digest of the whole. No escape sequence contains it. */
export const SHORTENED = '~~';

// The ranges are explicit because Unicode's categories change between Node.js versions, and stored names must not.
const ESCAPED = /[\0- \x7f-\xa0/%~\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ud800-\udfff]|^\.(?=\.?$)/gu;
const ESCAPE_SEQUENCE = /~(?:u([0-9A-F]{4})|([0-9A-F]{2}))/g;
const EMPTY = '~';

/** The name of an ID, before it is shortened. Different IDs have different names. */
export function escapeId(id: string): string {
  if (id === '') return EMPTY;
  return id.replace(ESCAPED, (character) => {
    const hex = character.charCodeAt(0).toString(16).toUpperCase();
    return hex.length > 2 ? `~u${hex.padStart(4, '0')}` : `~${hex.padStart(2, '0')}`;
  });
}

/**
 * The ID of the actor with this object. For an ID too long for a name, its start followed by `~~` and its digest.
 *
 * @example
 * const ids = (await app.resource(Booking).list()).items.map((object) => idOf(object));
 */
export function idOf({ metadata }: { readonly metadata: { readonly name: string } }): string {
  if (!metadata.name.includes('~')) return metadata.name;
  const [start = '', digest] = metadata.name.split(SHORTENED);
  if (start === EMPTY) return '';
  const id = start.replace(ESCAPE_SEQUENCE, (_, long, short) =>
    String.fromCharCode(Number.parseInt(long ?? short, 16)),
  );
  return digest === undefined ? id : `${id}${SHORTENED}${digest}`;
}

/** Validates the name of an actor of a user's kind, so that each ID has one name. */
export function actorNameErrors(name: string): readonly string[] {
  if (new TextEncoder().encode(name).length > MAX_NAME_BYTES)
    return [`must be no more than ${MAX_NAME_BYTES} bytes`];
  const start = name.replace(/~~[0-9a-f]{64}$/, '');
  const escaped = escapeId(idOf({ metadata: { name: start } }));
  return escaped === start ? [] : [`must be written as ${JSON.stringify(escaped)}`];
}

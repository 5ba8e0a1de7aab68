// Reduces what a probe saw to what stays the same between two runs.

/** The paths of a JSON value with their types, such as `.metadata.name: string`. The items of a list share a path. */
export function fieldsOf(value, path = '') {
  if (Array.isArray(value)) return value.flatMap((item) => fieldsOf(item, `${path}[]`));
  if (value === null || typeof value !== 'object')
    return [`${path}: ${value === null ? 'null' : typeof value}`];
  return Object.entries(value).flatMap(([name, field]) => fieldsOf(field, `${path}.${name}`));
}

/** A system that accepts these keys also accepts keys that are no longer and have no other characters. */
export function formOfKeys(name, keys) {
  return {
    [`the length of ${name}`]: { atMost: Math.max(...keys.map((key) => key.length)) },
    [`the alphabet of ${name}`]: { within: [...new Set(keys.join(''))].sort() },
    [`the number of different ${name}`]: { same: new Set(keys).size },
  };
}

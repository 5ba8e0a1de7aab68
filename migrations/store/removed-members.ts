// 0.5.0 did not revoke a member's credentials at its removal, and lost their record to `credential revoke` or to a
// successor with the same name.

interface Credential {
  readonly role?: string;
  readonly name?: string;
  readonly publicKey: string;
}

/**
 * True if the credentials of a removed machine are missing from `known`. `successors` is the number of machines with
 * its name that started and were removed later. Each machine had one node credential, and those of the later machines
 * are the likeliest to be known.
 */
export function hasLostCredentials(name: string, known: readonly Credential[], successors: number): boolean {
  const nodes = known.filter((one) => one.role === 'node' && one.name === name);
  return new Set(nodes.map(({ publicKey }) => publicKey)).size <= successors;
}

// Finds the library packages that a Debian package needs. Their names differ between releases: Debian 12 has libssl3,
// and Debian 13 has libssl3t64, which also needs libzstd1.

/**
 * Returns the direct and indirect library dependencies of a package, sorted.
 * @param depends resolves to the output of `apt-cache depends` for the given packages
 */
export async function librariesOf(
  name: string,
  depends: (names: readonly string[]) => Promise<string>,
): Promise<string[]> {
  const found = new Set<string>();
  for (let pending = [name]; pending.length > 0; ) {
    const matches = (await depends(pending)).matchAll(/^ +(?:Pre)?Depends: (z?lib\S+)$/gm);
    pending = [...new Set([...matches].map((match) => match[1]!))].filter((library) => !found.has(library));
    for (const library of pending) found.add(library);
  }
  return [...found].sort();
}

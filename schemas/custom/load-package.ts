// Loads a package that validates custom resources, synchronously and on first use. The build replaces this module with
// one that reads a bundle of these packages, so `VALIDATORS` in setup/bundle-vendor.mjs must list each of them.
import { createRequire } from 'node:module';

/** With `file`, loads that module from beside the package's main module, although the package does not export it. */
export function loadPackage(name: string, file?: string): ReturnType<NodeJS.Require> {
  const load = createRequire(import.meta.url);
  return file ? createRequire(load.resolve(name))(file) : load(name);
}

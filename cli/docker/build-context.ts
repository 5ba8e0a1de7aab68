// The context from which the image is built: the package's files, and the modules that are installed for it. A package
// manager may have put those in any parent directory or behind links, so the package's own directory is not enough.
import { existsSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { pack } from 'tar-stream';
import { TroupeError } from '../../schemas/errors.ts';
import { filesIn } from '../init/own-package.ts';

/** Where the modules go in the image. Paths are relative to the package's directory there. */
export interface Modules {
  /** The path of each module, by its real directory on this computer. */
  readonly paths: ReadonlyMap<string, string>;
  /** The target of each link. A module has one for each dependency that is not the first version of its name. */
  readonly links: ReadonlyMap<string, string>;
}

/** Follows dependencies as Node.js resolves them. Errors: `SETUP` if one of the package's own is not installed. */
export function installedModules(root: string): Modules {
  const own = realpathSync(root);
  const paths = new Map([[own, '']]);
  const links = new Map<string, string>();
  // The loop also visits the entries that it adds.
  for (const [directory, path] of paths) {
    const manifest = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
    const { dependencies = {}, peerDependencies, peerDependenciesMeta, optionalDependencies } = manifest;
    for (const name of Object.keys({ ...dependencies, ...peerDependencies })) {
      // An optional module may have native code for this computer, which need not be the container's platform.
      if (optionalDependencies?.[name] || peerDependenciesMeta?.[name]?.optional) continue;
      const found = findModule(directory, name);
      if (found === undefined) {
        if (directory !== own || !dependencies[name]) continue;
        throw new TroupeError(
          'SETUP',
          `the module ${name} is not installed for ${root}: install Troupe again`,
        );
      }
      const first = `node_modules/${name}`;
      const isTaken = links.has(first) || [...paths.values()].includes(first);
      if (!paths.has(found)) paths.set(found, isTaken ? `node_modules/.others/${paths.size}/${name}` : first);
      if (paths.get(found) !== first) links.set(join(path, first), paths.get(found)!);
    }
  }
  paths.delete(own);
  return { paths, links };
}

function findModule(directory: string, name: string): string | undefined {
  const candidate = join(directory, 'node_modules', name);
  if (existsSync(join(candidate, 'package.json'))) return realpathSync(candidate);
  return directory === dirname(directory) ? undefined : findModule(dirname(directory), name);
}

/** A tar archive with the files that `.dockerignore` admits, and the modules. */
export function buildContext(root: string, { paths, links }: Modules): Promise<Buffer> {
  const archive = pack();
  const mtime = new Date(0);
  const add = (name: string, file: string) =>
    archive.entry({ name, mtime, mode: statSync(file).mode & 0o100 ? 0o755 : 0o644 }, readFileSync(file));
  const admitted = readFileSync(join(root, '.dockerignore'), 'utf8').match(/(?<=^!).+/gm) ?? [];
  for (const path of ['Dockerfile', ...admitted].flatMap((one) => filesIn(root, one)))
    add(path, join(root, path));
  for (const [directory, path] of paths)
    for (const file of filesIn(directory, '.')) add(join(path, file), join(directory, file));
  for (const [name, target] of links)
    archive.entry({ name, mtime, type: 'symlink', linkname: relative(`/${dirname(name)}`, `/${target}`) });
  archive.finalize();
  return buffer(archive);
}

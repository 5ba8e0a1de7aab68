// The package that runs this command. A new project gets a tarball of it, because a version range would name whichever
// package a registry has under this name.
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { pack } from 'tar-stream';
import { packageFile } from '../../messaging/system/index.ts';

/** npm includes these whatever `files` says. */
const ALWAYS_PACKED = ['package.json', 'README.md', 'LICENSE'];

export interface OwnPackage {
  readonly root: string;
  readonly version: string;
  readonly files: readonly string[];
  readonly peerDependencies: { readonly xstate: string };
  readonly devDependencies: {
    readonly typescript: string;
    readonly '@types/node': string;
    readonly zod: string;
  };
}

export function ownPackage(): OwnPackage {
  const path = packageFile('package.json');
  return { ...JSON.parse(readFileSync(path, 'utf8')), root: dirname(path) };
}

/** True if a program in the directory would import this release. */
export function isInstalledIn(directory: string, own: OwnPackage): boolean {
  const installed = join(directory, 'node_modules/troupe/package.json');
  if (existsSync(installed))
    return readFileSync(installed).equals(readFileSync(join(own.root, 'package.json')));
  return directory !== dirname(directory) && isInstalledIn(dirname(directory), own);
}

/** `npm pack` would run the script `prepare`, which only a clone has. */
export async function tarballOf({ root, files }: OwnPackage): Promise<Buffer> {
  const paths = [...ALWAYS_PACKED, ...files].flatMap((pattern) => matching(root, pattern));
  const archive = pack();
  for (const path of new Set(paths)) {
    const header = {
      name: `package/${path}`,
      mode: statSync(join(root, path)).mode & 0o755,
      mtime: new Date(0),
    };
    archive.entry(header, readFileSync(join(root, path)));
  }
  archive.finalize();
  return gzipSync(await buffer(archive));
}

/** A pattern is a file, a folder, or a folder followed by wildcards and an extension. */
function matching(root: string, pattern: string): string[] {
  const [, folder = pattern, extension = ''] = /^(.*?)\/\*.*?([^*]*)$/.exec(pattern) ?? [];
  return filesIn(root, folder).filter((path) => path.endsWith(extension));
}

/** The files at or below `path`, relative to `root`. */
export function filesIn(root: string, path: string): string[] {
  const found = statSync(join(root, path), { throwIfNoEntry: false });
  if (!found?.isDirectory()) return found?.isFile() ? [path] : [];
  const names = readdirSync(join(root, path)).filter((name) => name !== 'node_modules');
  return names.sort().flatMap((name) => filesIn(root, `${path}/${name}`));
}

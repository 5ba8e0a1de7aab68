// Puts programs of this computer into another root directory, such as that of an image.
import { execFileSync } from 'node:child_process';
import { cpSync, realpathSync } from 'node:fs';
import { join, resolve } from 'node:path';

/**
 * Adds a program with Node.js' libraries and loader. The libraries go to /usr/lib, which the loader always searches,
 * because some builds of Node.js find theirs by a path relative to the program.
 */
export function addProgram(root: string, name: string, program: string): void {
  const libraries = String(execFileSync('ldd', [process.execPath]));
  for (const [, library, path] of libraries.matchAll(/^\s*(?:(\S+) => )?(\/\S+)/gm))
    cpSync(realpathSync(path!), join(root, resolve('/usr/lib', library ?? path!)));
  cpSync(realpathSync(program), join(root, 'usr/bin', name));
}

// Programs from conda-forge, installed on first use.
import { execFileSync } from 'node:child_process';
import path from 'node:path';

/** The path of a program. Call it at the top of a spec file, so that the download counts against no timeout. */
export function condaProgram(name: string): string {
  return execFileSync(process.execPath, [path.join(__dirname, '../../setup/conda.mjs'), name], {
    encoding: 'utf8',
  });
}

// Image archives from the builder of the examples, which Jest cannot import because it is an ES module.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const BUILD = `const [builder, archive, name, ...files] = process.argv.slice(1);
  import(builder).then(({ imageOf }) => fs.renameSync(imageOf(name, files), archive))`;

/** Call it at the top of a spec file. The archive is deleted after the file's last spec. */
export function imageOf(name: string, files: readonly string[]): string {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-image-'));
  afterAll(() => rmSync(directory, { recursive: true }));
  const archive = join(directory, 'image.tar');
  const builder = join(__dirname, '../../../examples/chaos/image.mjs');
  execFileSync(process.execPath, ['-e', BUILD, builder, archive, name, ...files]);
  return archive;
}

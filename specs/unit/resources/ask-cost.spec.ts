// Guards the length of the path of one `ask`: a feature that an actor does not use must not run for it.
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';

const MAX_FILES = 55;

test(`a steady ask runs at most ${MAX_FILES} files`, async () => {
  const hook = resolve(import.meta.dirname, '../../support/typescript-hook.cjs');
  const { stdout } = await promisify(execFile)(process.execPath, [hook, './ask-files.ts']);
  const { count, files } = JSON.parse(stdout);
  expect(count).toBe(10);
  expect(files).toEqual(
    expect.arrayContaining([
      'client/handle.ts',
      'actors/runtime/activation/commit.ts',
      'actors/runtime/store/view.ts',
    ]),
  );
  expect(files.length > MAX_FILES ? files : []).toEqual([]);
});

// The notices of bundled packages are complete, or the build fails.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inNode, SETUP } from './in-node.ts';

const ROOT = join(SETUP, '..');
const MIT = readFileSync(join(ROOT, 'node_modules/preact/LICENSE'), 'utf8');

function licensesOf(license: string | undefined, files: Record<string, string>): string {
  const root = mkdtempSync(join(tmpdir(), 'troupe-licenses-'));
  const folder = join(root, 'node_modules/a');
  try {
    mkdirSync(folder, { recursive: true });
    const all = {
      'package.json': JSON.stringify({ name: 'a', version: '1.0.0', license }),
      'index.js': '',
      ...files,
    };
    for (const [name, text] of Object.entries(all)) writeFileSync(join(folder, name), text);
    return inNode('bundle-licenses.mjs', 'licenses', root, ['main.ts', 'node_modules/a/index.js']);
  } finally {
    rmSync(root, { recursive: true });
  }
}

test('a package without a license file gets the notices in its code, and the text that they refer to', () => {
  const text = inNode('bundle-licenses.mjs', 'licenses', ROOT, [
    'node_modules/@bufbuild/protobuf/dist/cjs/wire/varint.js',
  ]);
  expect(text).toMatch(
    /^@bufbuild\/protobuf .*Copyright 2008 Google.*SUCH DAMAGE.*END OF TERMS AND CONDITIONS/s,
  );
});

test('a notice in the code is kept beside the license file', () => {
  const text = licensesOf('MIT', {
    LICENSE: MIT,
    'index.js': '// Adds.\nadd();\n/* Copyright 2020 Example */',
  });
  expect(text).toBe(`a 1.0.0 (MIT)\n\n${MIT}\n\na 1.0.0 (MIT)\n\n/* Copyright 2020 Example */\n`);
});

test.each([
  ['Apache-2.0', '', 'its Apache-2.0 license is incomplete'],
  ['MIT', MIT.replace(/^Copyright.*/m, ''), 'its MIT license is incomplete'],
  ['(MIT AND BSD-3-Clause)', MIT, 'its BSD-3-Clause license is incomplete'],
  [undefined, MIT, 'setup/bundle-licenses.mjs does not list this license'],
])('an incomplete or unknown license fails the build: %s', (license, LICENSE, reason) => {
  expect(() => licensesOf(license, { LICENSE })).toThrow(`cannot bundle a 1.0.0 (${license}): ${reason}`);
});

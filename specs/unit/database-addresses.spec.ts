// Without an address, pg and psql use their default database. A pasted program must fail instead.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const files = ['docs', 'examples']
  .flatMap((folder) => readdirSync(folder, { recursive: true }).map((name) => join(folder, String(name))))
  .filter((file) => /\.(md|ts|mjs|yaml)$/.test(file) && !file.includes('node_modules'))
  .map((file): [string, string] => [file, readFileSync(file, 'utf8')])
  .filter(([, text]) => text.includes('process.env.DATABASE_URL'));

test.each(files)('%s refuses an unset DATABASE_URL before it connects', (_file, text) => {
  const [beforeUse] = text.split('connectionString: process.env.DATABASE_URL');
  expect(beforeUse!.match(/^if \(!process\.env\.DATABASE_URL\) throw /m)).not.toBeNull();
  expect(text.match(/psql "\$DATABASE_URL"/)).toBeNull();
});

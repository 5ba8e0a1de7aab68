import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { VERSION } from '../../../schemas/version.ts';

test('VERSION matches package.json', () => {
  const text = readFileSync(join(__dirname, '../../../package.json'), 'utf8');
  expect(VERSION).toBe((JSON.parse(text) as { version: string }).version);
});

// The CronJob is defined with public exports only, so a user's code can do whatever it does.
import { readdirSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { parseSync } from '@swc/core';

const ROOT = posix.resolve(import.meta.dirname, '../../..');
const FOLDER = 'actors/workload/cronjob';
/** The CronJob's own schema: its codec, the cron syntax and the names of its annotations. */
const SCHEMA = ['cron-job', 'schedule', 'well-known-keys'].map((name) => `schemas/workload/${name}.ts`);
/** The package exports it behind a check of its options, from a folder that kinds may not import. */
const DEFINE_KIND = 'actors/resources/index.ts#defineKind';
const PEERS = ['xstate', 'io-ts'];

/** The names that a file imports or re-exports, as `path#name`. The name of a whole module is `*`. */
function namesIn(path: string): string[] {
  const { body } = parseSync(readFileSync(`${ROOT}/${path}`, 'utf8'), { syntax: 'typescript' });
  return (body as any[]).flatMap(({ source, specifiers = [{}] }) => {
    if (!source) return [];
    const target = source.value.startsWith('.') ? posix.join(path, '..', source.value) : source.value;
    return specifiers.map(({ type, imported, orig, local }: any) => {
      const name = type === 'ImportSpecifier' ? (imported ?? local) : orig;
      return `${target}#${name?.value ?? '*'}`;
    });
  });
}

function privateImports(folder: string): string[] {
  const exported = [...namesIn('index.ts'), DEFINE_KIND];
  return readdirSync(`${ROOT}/${folder}`)
    .flatMap((file) => namesIn(`${folder}/${file}`))
    .filter((name) => {
      const [path] = name.split('#') as [string];
      const isOwn = path.startsWith(`${folder}/`) || SCHEMA.includes(path) || PEERS.includes(path);
      return !isOwn && !exported.includes(name) && !exported.includes(`${path}#*`);
    });
}

test('the CronJob imports only its schema and what the package exports', () => {
  expect(privateImports(FOLDER)).toEqual([]);
});

test('the check finds the private imports of another kind', () => {
  expect(privateImports('actors/pod/disruption')).not.toEqual([]);
});

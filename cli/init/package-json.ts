// Adds the entries that a new project needs to its package.json. Every existing value stays.
import { isUtf8 } from 'node:buffer';
import { isPlainObject } from '../../schemas/json.ts';
import { UsageError } from '../errors.ts';
import type { OwnPackage } from './own-package.ts';

export const SCRIPTS = {
  build: 'tsc',
  start: 'tsc && node dist/server.mjs',
  test: 'tsc && cd dist && node --test',
};

const DEPENDENCIES = ['dependencies', 'devDependencies', 'optionalDependencies', 'peerDependencies'] as const;
const SECTIONS = ['scripts', ...DEPENDENCIES] as const;

type PackageJson = Partial<Record<(typeof SECTIONS)[number], Record<string, string>>>;

export function parsePackageJson(bytes: Buffer): PackageJson {
  const invalid = (reason: string) =>
    new UsageError(`package.json is not valid, so nothing was written: ${reason}`);
  if (!isUtf8(bytes) || bytes.includes(0)) throw invalid('save it as UTF-8');
  let value: unknown;
  try {
    value = JSON.parse(new TextDecoder().decode(bytes));
  } catch (error) {
    throw invalid((error as Error).message);
  }
  if (!isPlainObject(value)) throw invalid('it must be an object');
  for (const name of SECTIONS)
    if (!isPlainObject(value[name] ?? {})) throw invalid(`"${name}" must be an object`);
  return value;
}

/** Keeps the indentation and the line endings of `original`. */
export function formatPackageJson(value: PackageJson, original = ''): string {
  const text = `${JSON.stringify(value, null, /^[ \t]+(?=")/m.exec(original)?.[0] ?? 2)}\n`;
  return original.includes('\r\n') ? text.replaceAll('\n', '\r\n') : text;
}

export function dependencyOf(given: PackageJson, name: string): string | undefined {
  return DEPENDENCIES.map((section) => given[section]?.[name]).find((range) => range !== undefined);
}

export function completed(given: PackageJson, own: OwnPackage, tarball: string): PackageJson {
  const missing = (wanted: Record<string, string>) =>
    Object.fromEntries(Object.entries(wanted).filter(([name]) => dependencyOf(given, name) === undefined));
  const scripts = Object.entries(SCRIPTS).filter(([name]) => given.scripts?.[name] === undefined);
  const { typescript, '@types/node': types, zod } = own.devDependencies;
  return {
    ...given,
    scripts: { ...given.scripts, ...Object.fromEntries(scripts) },
    dependencies: {
      ...given.dependencies,
      ...missing({ troupe: `file:${tarball}`, xstate: own.peerDependencies.xstate, zod: `^${zod}` }),
    },
    devDependencies: {
      ...given.devDependencies,
      ...missing({ '@types/node': `^${types}`, typescript: `^${typescript}` }),
    },
  };
}

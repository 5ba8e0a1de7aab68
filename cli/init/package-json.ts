// Adds the entries that a new project needs to its package.json. Every existing value stays.
import { orElse } from '../../schemas/errors.ts';
import { isPlainObject } from '../../schemas/json.ts';
import { UsageError } from '../errors.ts';
import type { OwnPackage } from './own-package.ts';

export const SCRIPTS = {
  build: 'tsc',
  start: 'tsc && node dist/server.mjs',
  test: 'tsc && cd dist && node --test',
};

const SECTIONS = ['scripts', 'dependencies', 'devDependencies'] as const;

type PackageJson = Partial<Record<(typeof SECTIONS)[number], Record<string, string>>>;

export function parsePackageJson(text: string): PackageJson {
  const value: unknown = orElse(undefined, () => JSON.parse(text.trim()));
  if (isPlainObject(value) && SECTIONS.every((name) => isPlainObject(value[name] ?? {}))) return value;
  throw new UsageError('package.json is not valid, so nothing was written');
}

export function dependencyOf(
  { dependencies, devDependencies }: PackageJson,
  name: string,
): string | undefined {
  return dependencies?.[name] ?? devDependencies?.[name];
}

export function completed(given: PackageJson, own: OwnPackage, tarball: string): PackageJson {
  const missing = (wanted: Record<string, string>) =>
    Object.fromEntries(Object.entries(wanted).filter(([name]) => dependencyOf(given, name) === undefined));
  const { typescript, '@types/node': types } = own.devDependencies;
  return {
    ...given,
    scripts: { ...SCRIPTS, ...given.scripts },
    dependencies: {
      ...given.dependencies,
      ...missing({ troupe: `file:${tarball}`, xstate: own.peerDependencies.xstate }),
    },
    devDependencies: {
      ...given.devDependencies,
      ...missing({ '@types/node': `^${types}`, typescript: `^${typescript}` }),
    },
  };
}

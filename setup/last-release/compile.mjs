// Compiles the programs of a release against two builds. A line with an error that it does not have with the release is
// a difference. The other errors come from fragments in the docs.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { TOOLS } from '../build.mjs';
import { run, SetupProblem } from '../run.mjs';

const ERROR = /^(\S+)\((\d+),\d+\): error (TS\d+).*(\n .*)*/gm;
/** The release's own declarations have its exports, so this file is compiled only against today's. */
export const EXPORTS_FILE = 'exports.ts';

/** A program that compiles if each export of the release still has its members, and requires no further option. */
export function exportsProgram(release, { entries }) {
  const { exports } = JSON.parse(readFileSync(join(release, 'package.json'), 'utf8'));
  const checks = [...entries].flatMap(([entry, declarations], index) => [
    `import type * as Before${index} from '${join(release, exports[entry.replace('troupe', '.')].import.default)}';`,
    `import type * as Now${index} from '${entry}';`,
    ...[...declarations].map(([name, { parts }]) => {
      const { type = '', typeParams } = parts[0]?.node ?? {};
      const required = typeParams?.parameters.filter((one) => !one.default).map(() => 'any');
      const [before, now] = ['Before', 'Now'].map((side) =>
        /^(Function|Variable)/.test(type)
          ? `typeof ${side}${index}.${name}`
          : `${side}${index}.${name}${required?.length ? `<${required}>` : ''}`,
      );
      const options = name.endsWith('Options')
        ? `type Added = None<Exclude<Needed<${now}>, Needed<${before}>>>;`
        : '';
      return `{ type Removed = None<Exclude<keyof ${before}, keyof ${now} | symbol>>; ${options} }`;
    }),
  ]);
  return [
    'type None<Names extends never> = Names;',
    'type Needed<T> = keyof { [K in keyof T as {} extends Pick<T, K> ? never : K]: 0 };',
    ...checks,
  ].join('\n');
}

/** Resolves to a result for each file, and for each other file with a difference. */
export async function compareTypes(root, release, [former, current], files) {
  const errors = await errorsOf(root, release, current, files);
  const suspects = [...new Set(errors.map(({ file }) => file))].filter((file) => file !== EXPORTS_FILE);
  // A declaration file changes the errors of the files that are compiled with it.
  const declarations = suspects.length > 0 ? files.filter((file) => file.endsWith('.d.ts')) : [];
  const before = await errorsOf(root, release, former, [...suspects, ...declarations]);
  const known = new Set(before.map(({ key }) => key));
  const added = errors.filter(({ key }) => !known.has(key));
  const quoted = ({ file, line, text }) =>
    `${text}\n> ${readFileSync(join(current, file), 'utf8').split('\n')[line - 1].trim()}`;
  return [...new Set([...files, ...added.map(({ file }) => file)])].map((file) => ({
    name: `types of ${file}`,
    difference:
      added
        .filter((one) => one.file === file)
        .map(quoted)
        .join('\n') || undefined,
  }));
}

async function errorsOf(root, release, project, files) {
  if (files.length === 0) return [];
  const { compilerOptions: released } = JSON.parse(readFileSync(join(release, 'tsconfig.json'), 'utf8'));
  const compilerOptions = {
    ...released,
    paths: {},
    noUnusedLocals: false,
    noUnusedParameters: false,
    jsxImportSource: 'react',
  };
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, files }));
  const { code, output } = await run(
    process.execPath,
    [join(root, TOOLS.tsc), '--pretty', 'false', '--singleThreaded'],
    { cwd: project, quiet: true },
  );
  const errors = [...output.matchAll(ERROR)].map(([text, file, line, id]) => ({
    text,
    file,
    line,
    key: `${file} ${line} ${id}`,
  }));
  // After an error in the syntax or the configuration, the compiler checks no types.
  if (code !== 0 && !errors.some(({ key }) => / TS([27]\d{3}|18\d{3})$/.test(key)))
    throw new SetupProblem(`the compiler checked no types:\n${output}`);
  return errors;
}

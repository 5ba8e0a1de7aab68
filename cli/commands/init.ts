// `troupe init [DIRECTORY]`: writes the project of examples/starter. It checks every file before it writes the first.
import { existsSync, lstatSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, posix, resolve } from 'node:path';
import { shellWord } from '../../daemon/printed-command.ts';
import { findServer } from '../../messaging/nats-server/binary.ts';
import { orElse } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { filesIn, isInstalledIn, ownPackage, tarballOf } from '../init/own-package.ts';
import {
  completed,
  dependencyOf,
  formatPackageJson,
  parsePackageJson,
  SCRIPTS,
} from '../init/package-json.ts';
import type { Session } from '../session.ts';

/** A new repository often has these, and the project runs with any content of them. */
const OPTIONAL = ['README.md', '.gitignore', '.dockerignore'];

const HELP = `
The project has a kind, an HTTP server, a page, a test and a manifest. No file is replaced.
An existing package.json gets the scripts and dependencies that it lacks.

Examples:
  # Write a project in the current directory
  troupe init`;

export const command: CommandDefinition = {
  declare: (on) =>
    on
      .argument('[directory]', 'where to write the project (default: the current directory)')
      .addHelpText('after', HELP),
  async run(session, [directory = '.']) {
    const own = ownPackage();
    const path = resolve(directory, 'package.json');
    const existing = existsSync(path) ? readFileSync(path) : undefined;
    const fresh = { name: packageNameFor(directory), private: true, type: 'module' };
    const given = parsePackageJson(existing ?? Buffer.from(JSON.stringify(fresh)));
    const tarball = `vendor/troupe-${own.version}.tgz`;
    const whole = completed(given, own, tarball);
    const json = formatPackageJson(whole, existing?.toString());
    const files = starterFiles(join(own.root, 'examples/starter'));
    if (!existing) files.set('package.json', Buffer.from(json));
    if (dependencyOf(given, 'troupe') === undefined) files.set(tarball, await tarballOf(own));
    else if (!isInstalledIn(resolve(directory), own))
      throw new UsageError(
        `package.json depends on "troupe", but this package (${own.version}) is not installed there, so ` +
          'nothing was written. Install it, or remove that dependency.',
      );
    writeMissing(session, directory, files);
    if (existing && !sameJson(given, whole)) {
      writeFileSync(path, json);
      session.print('added the missing scripts and dependencies to package.json');
    }
    printNextSteps(session, directory, whole.scripts!);
  },
};

/** It is also the name of the service. npm allows only these characters. */
function packageNameFor(directory: string): string {
  const words = basename(resolve(directory))
    .toLowerCase()
    .match(/[a-z0-9]+/g);
  return words?.join('-') ?? 'service';
}

function starterFiles(starter: string): Map<string, Buffer> {
  return new Map([
    ...filesIn(starter, '.').map(
      (name) => [posix.normalize(name), readFileSync(join(starter, name))] as const,
    ),
    // npm leaves .gitignore out of a package.
    ['.gitignore', Buffer.from('node_modules\ndist\ndata\n*.backup\n*.tar\n')],
    ['.dockerignore', Buffer.from('data\n*.backup\n*.tar\n')],
  ]);
}

function writeMissing(session: Session, directory: string, files: ReadonlyMap<string, Buffer>): void {
  const exists = (name: string) => lstatSync(join(directory, name), { throwIfNoEntry: false }) !== undefined;
  const isSame = (name: string) =>
    orElse(false, () => readFileSync(join(directory, name)).equals(files.get(name)!));
  const names = [...files.keys()];
  const folders = [...new Set(names.map((name) => dirname(name)))];
  const taken = [
    ...folders.filter((name) => exists(name) && !existsSync(`${join(directory, name)}/`)),
    ...names.filter((name) => orElse(false, () => exists(name)) && !OPTIONAL.includes(name) && !isSame(name)),
  ];
  if (taken.length > 0)
    throw new UsageError(
      `nothing was written, because these files exist: ${taken.join(', ')}. ` +
        'Pass the name of a new directory.',
    );
  for (const name of folders) mkdirSync(join(directory, name), { recursive: true });
  for (const [name, content] of files) {
    const isKept = exists(name);
    if (!isKept) writeFileSync(join(directory, name), content, { flag: 'wx' });
    session.print(`${isKept ? 'kept' : 'created'} ${name}`);
  }
}

function printNextSteps(session: Session, directory: string, scripts: Record<string, string>): void {
  for (const [name, script] of Object.entries(SCRIPTS))
    if (scripts[name] !== script)
      session.print(`kept your script "${name}"; the project's is: npx ${script}`);
  session.print('');
  session.print('Next, run:');
  if (resolve(directory) !== resolve()) session.print(`  cd ${shellWord(directory)}`);
  session.print('  npm install');
  session.print(scripts.start === SCRIPTS.start ? '  npm start' : `  npx ${SCRIPTS.start}`);
  try {
    findServer(session.io.env);
  } catch (error) {
    session.warn('');
    session.warn(`Warning: ${(error as Error).message}`);
  }
}

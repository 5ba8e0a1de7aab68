// Generates the reference of `troupe/actors` from the comments of its functions and of the app's members.
// system/readme.spec.ts compiles the examples of the generated page.
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import * as actors from 'troupe/actors';
import * as xstate from 'xstate';
import { optionsReference } from './options-reference.ts';

const FOLDER = join(import.meta.dirname, '../../library/actors');
const COMMENT = String.raw`/\*\*((?:(?!\*/).)*)\*/\n(?: *//[^\n]*\n)*`;

const INTRODUCTION = `# \`troupe/actors\`

In the examples, \`app\` is a result of \`serve\`, \`Booking\` and \`Wallet\` are kinds, \`server\` is an HTTP server,
and \`userOf\` is your own login check.
`;

/** Follows re-exports to the declaration. */
function commentOf(name: string, file: string): string | undefined {
  const source = readFileSync(file, 'utf8');
  const from = new RegExp(String.raw`export \{[^}]*\b${name}\b[^}]*\} from '(.*)'`).exec(source)?.[1];
  if (from) return commentOf(name, join(dirname(file), from));
  return new RegExp(String.raw`${COMMENT}export (?:async )?(?:function|const|class) ${name}\b`, 's').exec(
    source,
  )?.[1];
}

function withImports(code: string): string {
  const lines = Object.entries({ 'troupe/actors': actors, xstate }).flatMap(([from, exported]) => {
    const isUsed = (name: string) =>
      new RegExp(String.raw`(?<![.\w])${name}[(<]|instanceof ${name}\b`).test(code);
    const names = Object.keys(exported).filter(
      (name) => isUsed(name) && !(from === 'xstate' && name in actors),
    );
    return names.length > 0 ? [`import { ${names.sort().join(', ')} } from '${from}';\n`] : [];
  });
  return `${lines.join('')}${lines.length > 0 && !code.startsWith('import') ? '\n' : ''}${code}`;
}

function sectionOf(name: string, comment: string | undefined, options: string): string {
  const [text, ...examples] = (comment ?? '').replace(/^ *\* ?/gm, '').split('@example');
  if (examples.length === 0) throw new Error(`${name} of troupe/actors has no @example`);
  const anchor = name.replace('.', '').toLowerCase();
  const link = options.includes(`## \`${name}\`\n`) ? ` See its [options](options.md#${anchor}).` : '';
  const blocks = examples.map(
    (one) => `\`\`\`ts\n${withImports(one.replace(/```\w*/g, '').trim())}\n\`\`\`\n`,
  );
  return [
    `### \`${name}\`\n`,
    `${text!.trim().replace(/\{@link (\S+)\}/g, '`$1`')}${link}\n`,
    ...blocks,
  ].join('\n');
}

export function actorsReference(): string {
  const options = optionsReference();
  const functions = Object.entries(actors)
    .flatMap(([name, value]) => (typeof value === 'function' ? [name] : []))
    .sort((one, other) => one.localeCompare(other, 'en'))
    .map((name) => sectionOf(name, commentOf(name, join(FOLDER, 'index.ts')), options));
  const app = /^export class App .*?^\}/ms.exec(readFileSync(join(FOLDER, 'app.ts'), 'utf8'))![0];
  const members = [
    ...app.matchAll(new RegExp(String.raw`(?:${COMMENT})?^ {2}(?:readonly |async )?(\w+)[(:<]`, 'gms')),
  ]
    // The first overload of a method has its comment.
    .filter(([, , name], at, all) => name !== 'constructor' && name !== all[at - 1]?.[2])
    .map(([, comment, name]) => sectionOf(`app.${name}`, comment, options));
  return [INTRODUCTION, '## Functions\n', ...functions, '## The app\n', ...members].join('\n');
}

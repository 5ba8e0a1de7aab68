// Finds the documented programs of a release, and compares what they and its examples print with two builds.
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { buildSync } from 'esbuild';
import { run } from '../run.mjs';
import { filesUnder } from '../tree.mjs';
import { COMMANDS, ONLY_COMPILED, PROGRAMS } from './selection.mjs';

const HANG_MS = 180_000;
const BLOCK = /(?:as `(\S+)`:\n\n)?^```(tsx?|js)\n(.*?)^```/gms;
/** What differs between two runs of one build: UIDs and idempotency keys. */
const RANDOM_ID = /\b[0-9a-f]{8}[0-9a-f.-]{28,}/g;
/** Of a log entry, the level and the message are compared. Its stack has the paths and lines of the build. */
const LOG_ENTRY = /^\{"time":"[^"]*",("level":"\w+","message":"[^"]*").*/gm;
/** The release prints it only if the nats-server on PATH is 2.9. Today's build syncs with that one too. */
const NOT_SYNCED = /^.*this nats-server cannot sync each write.*\n?/gm;

/** The code blocks that import Troupe, as `[path, text]`. Each page is a folder, and a block with a test is a spec. */
export function documentedPrograms(release) {
  const pages = ['README.md', ...filesUnder(release, 'docs')].filter((path) => path.endsWith('.md'));
  const blocks = pages.flatMap((page) =>
    [...readFileSync(join(release, page), 'utf8').matchAll(BLOCK)].flatMap(
      ([, name, language, text], index) => {
        if (!text.includes("from 'troupe")) return [];
        const folder = page.replace(/\.md$/, '');
        const path = /^test\(/m.test(text)
          ? `specs/${folder}/${index + 1}.spec.ts`
          : `${folder}/${name?.replace(/\.mts$/, '.ts') ?? `${index + 1}.${language}`}`;
        return [[path, text]];
      },
    ),
  );
  const paths = blocks.map(([path]) => path);
  return blocks.map(([path, text]) => [path, withLinkedImports(path, text, paths)]);
}

/** The guides share one project, so a block imports the compiled module of its own page, or else of another. */
function withLinkedImports(path, text, paths) {
  const page = dirname(path).replace(/^specs\/|\/src$/g, '');
  return text.replace(/from '\.\/(?:dist\/)?([\w-]+)\.mjs'/g, (original, name) => {
    const modules = paths.filter((one) => one.endsWith(`/src/${name}.ts`));
    const found = modules.find((one) => one.startsWith(`${page}/`)) ?? modules[0];
    return found ? `from './${relative(dirname(path), found)}'` : original;
  });
}

/** A block that prints nothing is a fragment or a server. Those, and what needs root or a server, are only compiled. */
function isRunnable([path, text]) {
  if (ONLY_COMPILED.includes(path)) return false;
  return /console\.log|stdout\.write/.test(text) && !/'containerd'|nats:\/\/\w|process\.argv/.test(text);
}

/** Resolves to a result for each program whose name `isChosen`. `projects` are the release's and today's. */
export async function comparePrograms(projects, documented, isChosen) {
  const programs = [...documented.filter(isRunnable).map(([path]) => path), ...PROGRAMS];
  const results = [];
  for (const name of programs.filter(isChosen)) {
    const [path, ...args] = name.split(' ');
    const code = bundled(join(projects[0], path));
    for (const project of projects) writeFileSync(join(project, `${path}.mjs`), code);
    const [before, now] = await Promise.all(
      projects.map((project) => node(project, [`${path}.mjs`, ...args])),
    );
    const [expected, actual] = [before, now].map(({ output }) =>
      output.replace(NOT_SYNCED, '').replace(LOG_ENTRY, '$1').replace(RANDOM_ID, 'ID').trimEnd(),
    );
    const isSame = before.code === 0 && now.code === 0 && actual === expected;
    results.push({
      name,
      difference: isSame ? undefined : `the release ${outcomeOf(before)}\nthis build ${outcomeOf(now)}`,
    });
  }
  return results;
}

/** Resolves to a result for each command whose name `isChosen`. `project` is today's. */
export async function compareCommands(project, isChosen) {
  const results = [];
  for (const [folder, command, code, verdict] of COMMANDS) {
    const name = `${folder}: troupe ${command}`;
    if (!isChosen(name)) continue;
    const now = await node(join(project, folder), [join(project, 'dist/bin/main.js'), ...command.split(' ')]);
    const isSame = now.code === code && verdict.test(now.output);
    results.push({
      name,
      difference: isSame ? undefined : `expected exit code ${code} and ${verdict}, but it ${outcomeOf(now)}`,
    });
  }
  return results;
}

const outcomeOf = ({ code, late, output }) =>
  `${late ? 'did not end' : `exited with ${code}`} and printed:\n${output}`;

function bundled(path) {
  const options = { bundle: true, packages: 'external', platform: 'node', format: 'esm', target: 'node20' };
  return buildSync({ ...options, entryPoints: [path], write: false }).outputFiles[0].text;
}

/** With NATS_URL, the programs would write to that server. */
function node(cwd, args) {
  return run(process.execPath, args, {
    cwd,
    env: { NATS_URL: undefined, NODE_EXTRA_CA_CERTS: undefined },
    quiet: true,
    boundMs: HANG_MS,
  });
}

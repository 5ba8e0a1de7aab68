// Finds the documented programs of a release, and compares what they and its examples print with two builds.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import { run } from '../run.mjs';
import { filesUnder } from '../tree.mjs';
import { COMMANDS, PROGRAMS } from './selection.mjs';

const HANG_MS = 180_000;
const BLOCK = /(?:as `(\S+)`:\n\n)?^```(tsx?|js)\n(.*?)^```/gms;
/** What differs between two runs of one build. */
const RANDOM_ID = /\b[0-9a-f]{8}-[0-9a-f-]{27}/g;

/** The code blocks that import Troupe, as `[path, text]`. Each page is a folder, and a block with a test is a spec. */
export function documentedPrograms(release) {
  const pages = ['README.md', ...filesUnder(release, 'docs')].filter((path) => path.endsWith('.md'));
  return pages.flatMap((page) =>
    [...readFileSync(join(release, page), 'utf8').matchAll(BLOCK)].flatMap(
      ([, name, language, text], index) => {
        if (!text.includes("from 'troupe")) return [];
        const folder = page.replace(/\.md$/, '');
        const path = /^test\(/m.test(text)
          ? `specs/${folder}/${index + 1}.spec.ts`
          : `${folder}/${name ?? `${index + 1}.${language}`}`;
        return [[path, text]];
      },
    ),
  );
}

/** A block that prints nothing is a fragment or a server. Those, and what needs root or a server, are only compiled. */
function isRunnable([, text]) {
  return /console\.log|stdout\.write/.test(text) && !/'containerd'|nats:\/\/\w|process\.argv/.test(text);
}

/** Yields a result for each program and command whose name `isChosen`. `projects` are the release's and today's. */
export async function* comparePrograms(projects, documented, isChosen) {
  const programs = [...documented.filter(isRunnable).map(([path]) => path), ...PROGRAMS];
  for (const name of programs.filter(isChosen)) {
    const [before, now] = await Promise.all(
      projects.map((project) => runProgram(project, ...name.split(' '))),
    );
    const [expected, actual] = [before, now].map(({ output }) => output.replace(RANDOM_ID, 'ID'));
    const isSame = before.code === 0 && now.code === 0 && actual === expected;
    yield {
      name,
      difference: isSame ? undefined : `the release ${outcomeOf(before)}\nthis build ${outcomeOf(now)}`,
    };
  }
  for (const [folder, command, code, verdict] of COMMANDS) {
    const name = `${folder}: troupe ${command}`;
    if (!isChosen(name)) continue;
    const now = await node(join(projects[1], folder), [
      join(projects[1], 'dist/bin/main.js'),
      ...command.split(' '),
    ]);
    const isSame = now.code === code && verdict.test(now.output);
    yield {
      name,
      difference: isSame ? undefined : `expected exit code ${code} and ${verdict}, but it ${outcomeOf(now)}`,
    };
  }
}

const outcomeOf = ({ code, late, output }) =>
  `${late ? 'did not end' : `exited with ${code}`} and printed:\n${output}`;

function runProgram(project, path, ...args) {
  const outfile = join(project, `${path}.mjs`);
  const options = { bundle: true, packages: 'external', platform: 'node', format: 'esm', target: 'node20' };
  buildSync({ ...options, entryPoints: [join(project, path)], outfile });
  return node(project, [outfile, ...args]);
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

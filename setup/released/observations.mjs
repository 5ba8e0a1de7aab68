// Records what the programs of ./probes see with a build, and compares two such records.
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { run, SetupProblem } from '../run.mjs';
import { COMPATIBILITY, KNOWN_BREAKS } from './selection.mjs';

const HANG_MS = 300_000;

const missingFrom = (list, items) => items.filter((item) => !list.includes(item));
const changed = (before, now) => `was ${JSON.stringify(before)}, and is ${JSON.stringify(now)}`;
const listed = (text, items) =>
  items.length > 0 ? `${text} ${JSON.stringify([...new Set(items)])}` : undefined;

/** Each returns how today's value can break a program that relies on the release's, or undefined. */
const RULES = {
  same: (before, now) => (JSON.stringify(before) === JSON.stringify(now) ? undefined : changed(before, now)),
  atMost: (before, now) => (now <= before ? undefined : changed(before, now)),
  within: (before, now) => listed('now also has', missingFrom(before, now)),
  includes: (before, now) => listed('no longer has', missingFrom(now, before)),
};

/**
 * Resolves to the results of the probes. `releases` are `{ version, projects }`, the newest first, with the release's
 * project and today's. Each build is observed once, and today's once more for each release that has a COMPATIBILITY.
 */
export async function compareProbes(releases, natsServer) {
  const [, current] = releases[0].projects;
  const [today, ...records] = await Promise.all([
    observe(current, natsServer),
    ...releases.map(async ({ version, projects: [former] }) => ({
      version,
      before: await observe(former, natsServer),
      compatible: COMPATIBILITY[version] && (await observe(current, natsServer, COMPATIBILITY[version])),
    })),
  ]);
  const results = records.flatMap(({ version, before, compatible }) =>
    compareObservations(before, { ...today, ...compatible }).map((result) => ({
      ...result,
      name: `${version} ${result.name}`,
    })),
  );
  return [...results, ...checkProbes(records)];
}

/** The probes must still find what is known to differ between two releases, if the run includes them. */
function checkProbes(records) {
  const recordOf = (version) => records.find((one) => one.version === version)?.before;
  const { from, to, names } = KNOWN_BREAKS;
  if (!recordOf(from)) return [];
  const found = compareObservations(recordOf(from), recordOf(to)).filter(({ difference }) => difference);
  return names.map((name) => ({
    name: `the probes find that ${to} changed ${name}`,
    difference: found.some((one) => one.name === name) ? undefined : 'They no longer do.',
  }));
}

/** Resolves to the observations of each probe, with the package that `project` has installed. */
export async function observe(project, natsServer, compatibility = '') {
  const folder = join(project, `probes${compatibility}`);
  const file = join(folder, 'observations.json');
  cpSync(join(import.meta.dirname, 'probes'), folder, { recursive: true });
  const { code, output } = await run(
    process.execPath,
    [join(folder, 'main.mjs'), natsServer, file, compatibility],
    {
      cwd: project,
      quiet: true,
      boundMs: HANG_MS,
    },
  );
  if (code !== 0) throw new SetupProblem(`the probes did not finish in ${project}:\n${output}`);
  return JSON.parse(readFileSync(file, 'utf8'));
}

/** Returns a result for each observation of the release. A probe that failed on either side is a difference. */
export function compareObservations(release, today) {
  return Object.entries(release).flatMap(([probe, observations]) => {
    const error = observations.error ?? today[probe].error;
    if (error) return [{ name: `probes/${probe}`, difference: error }];
    return Object.entries(observations).map(([name, observation]) => {
      const [[rule, before]] = Object.entries(observation);
      const now = today[probe][name]?.[rule];
      const difference = now === undefined ? 'is no longer seen' : RULES[rule](before, now);
      return { name: `probes/${probe}: ${name}`, difference };
    });
  });
}

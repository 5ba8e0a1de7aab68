// Runs `troupe sim check` in this process.
import { checkApplication } from '../../../lab/check/check.ts';
import { readConfig } from '../../../lab/check/config.ts';
import type { CheckReport } from '../../../lab/check/findings.ts';
import { type InputOptions, loadInput } from '../../../lab/check/input.ts';
import { type ReplayFile, runSeed } from '../../../lab/index.ts';
import { checkOutcome, type JudgedCheck } from '../../../lab/reports/check-outcome.ts';
import { toYaml } from '../../../schemas/manifest.ts';

type Manifests = string | readonly object[];

interface Options {
  readonly from?: Manifests;
  readonly failOn?: 'new';
  readonly patchesText?: boolean;
  readonly waits?: boolean;
  /** Treats the manifests as a rendered chart. */
  readonly chart?: { readonly upgraded: Manifests; readonly looksUp: boolean };
}

const textOf = (manifests: Manifests): string =>
  typeof manifests === 'string' ? manifests : manifests.map(toYaml).join('---\n');

const sourcesOf =
  (manifests: Manifests, chart?: Options['chart']): InputOptions['sources'] =>
  async (name) => [
    {
      name,
      text: textOf(manifests),
      upgradeText: chart && textOf(chart.upgraded),
      lookups: chart?.looksUp ? 'unanswered' : undefined,
    },
  ];

/** The manifests are the file `app.yaml`, and those of `from` are `old.yaml`. A finding's `replay` is its index in `replays`. */
export async function check(
  manifests: Manifests,
  only?: readonly string[],
  { from, waits, chart, failOn, patchesText }: Options = {},
): Promise<JudgedCheck & { unjudged: CheckReport; replays: ReplayFile[] }> {
  const previous = from ? { paths: ['old.yaml'], sources: sourcesOf(from) } : undefined;
  const input = await loadInput({
    paths: ['app.yaml'],
    sources: sourcesOf(manifests, chart),
    previous,
    waits,
  });
  const replays: ReplayFile[] = [];
  const report = await checkApplication({
    input,
    config: readConfig(input),
    seed: 1,
    only,
    failOn,
    patchesText,
    map: (items, work) => Promise.all(items.map((item) => work(item, runSeed))),
    replayOf: (_, file) => String(replays.push(file) - 1),
  });
  return { ...checkOutcome(report).result, unjudged: report, replays };
}

export const checkConfig = (spec: object) => ({ apiVersion: 'lab.troupe.dev/v1', kind: 'Check', spec });

/** The gaps of workloads and experiments that did not start. */
export const unfinished = ({ gaps }: CheckReport) =>
  gaps.filter(({ type }) => /^not-(started|run)$/.test(type));

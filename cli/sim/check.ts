// `troupe sim check`: finds the outages that a set of manifests will have, and prints and writes the reports.
import { readdir, rm, writeFile } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import type { Command } from 'commander';
import { shellWord } from '../../daemon/printed-command.ts';
import { type CheckOptions, checkApplication, EXPERIMENT_NAMES } from '../../lab/check/check.ts';
import { ACCEPT_ANNOTATION, readConfig } from '../../lab/check/config.ts';
import { CAUSES, type CheckReport } from '../../lab/check/findings.ts';
import { type CheckInput, loadInput } from '../../lab/check/input.ts';
import type { ReplayFile } from '../../lab/engine/result.ts';
import { checkOutcome } from '../../lab/reports/check-outcome.ts';
import { checkSarif } from '../../lab/reports/check-sarif.ts';
import { type Manifest, parseManifests } from '../../schemas/manifest.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import { collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';
import type { Session } from '../session.ts';
import { Progress } from '../up/progress.ts';
import { terminalReport } from './check-terminal.ts';
import { declareVerdictFlags, deliver, EXIT_CODES_HELP, prepareDelivery } from './deliver.ts';
import { checkFixable, fixFiles } from './fix.ts';
import { declareChartFlags, firstSeed, integerFlag, MAX_WORKERS, type RunFlags } from './flags.ts';
import { localError } from './inputs.ts';
import { Revisions } from './revisions.ts';
import { WorkerPool } from './worker-pool.ts';

export interface CheckFlags extends RunFlags {
  readonly config?: string;
  readonly only?: string[];
  readonly from?: string[];
  readonly fromValues?: string[];
  readonly fromSet?: string[];
  readonly failOn?: string;
  readonly wait?: boolean;
  readonly all?: boolean;
  readonly fix?: boolean;
  readonly workers?: string;
}

/** A worker takes seconds to warm up, which is worth it for about this many experiments. */
const EXPERIMENTS_PER_WORKER = 25;

const SARIF_FILE = 'report.sarif';
const REPLAY_FILE = /^replay-\d+-[a-z-]+\.json$/;

const HELP = `
Only errors count as found. --accept takes what was not tested; accept a finding by its annotation or in the Check.

${EXIT_CODES_HELP}

Examples:
  troupe sim check app/
  troupe sim check ./chart --values prod.yaml
  troupe sim check --from main ./chart --values prod.yaml --fail-on new
  troupe sim check app/ --fix
  troupe sim check app/ --report out/
  troupe sim check - -o sarif < app.yaml`;

export function declareCheck(sim: Command): void {
  const command = sim
    .command('check')
    .description('Find the outages that manifests will have, with experiments derived from them')
    .argument(
      '[paths...]',
      'manifest files, directories, Helm charts or kustomizations, REVISION:PATH, or - for stdin',
    )
    .option('-f, --filename <path>', 'the same as a path; may be repeated', collectRepeated)
    .option('-R, --recursive', 'read directories recursively')
    .option(
      '--from <release>',
      'upgrade from this path, git revision or REVISION:PATH; may be repeated',
      collectRepeated,
    )
    .option(
      '--from-values <file>',
      'values of the chart of --from (default: --values); may be repeated',
      collectRepeated,
    )
    .option(
      '--from-set <key=value>',
      'value of the chart of --from (default: --set); may be repeated',
      collectRepeated,
    )
    .option(
      '--fail-on <errors>',
      'errors that fail the check: all, or those that are new since --from (default: all)',
    )
    .option('--wait', "the release is installed with Helm's --wait or --atomic")
    .option('--all', 'show advice and repeated findings in full')
    .option('--fix', 'write the verified patches of the findings shown to plain manifest files')
    .option('--config <file>', 'Check with the cluster, the behaviour of images and accepted findings')
    .option(
      '--only <experiment>',
      'run only this experiment after the install; may be repeated',
      collectRepeated,
    )
    .option('--seed <number>', 'seed of every run (default: 1)')
    .option('--workers <number>', 'number of experiments to run in parallel (default: up to one per core)')
    .option(
      '--report <directory>',
      'write HTML, JSON, JUnit and SARIF reports and replay files to this directory',
    )
    .option('-o, --output <format>', 'output format: json, junit, html or sarif')
    .addHelpText('after', HELP);
  declareChartFlags(command);
  declareVerdictFlags(command, 'gap');
}

/** Resolves to the exit code. */
export async function check(session: Session, args: readonly string[], flags: CheckFlags): Promise<number> {
  const paths = [...args, ...(flags.filename ?? [])];
  if (paths.length === 0)
    throw new UsageError('no manifests to check: pass a file, a directory or -', 'sim check');
  for (const name of flags.only ?? []) {
    if (!EXPERIMENT_NAMES.includes(name))
      throw new UsageError(
        `invalid argument "${name}" for "--only" flag: must be one of ${EXPERIMENT_NAMES.join(', ')}`,
      );
  }
  const cause = flags.accept?.find((name) => Object.hasOwn(CAUSES, name));
  if (cause)
    throw new UsageError(
      `invalid argument "${cause}" for "--accept" flag: annotate the object with "${ACCEPT_ANNOTATION}: ${cause}"`,
    );
  await prepareDelivery(flags, ['sarif']);
  if (flags.report !== undefined) await removeOwnFiles(flags.report);
  const replays = new Map<string, ReplayFile>();
  const replayOf: CheckOptions['replayOf'] = ({ id, seed, experiment, advisory }, file) => {
    if (flags.report === undefined)
      return `repeat the command with --seed ${seed} --only ${experiment.name}${advisory ? ' --all' : ''}`;
    const path = join(flags.report, `replay-${replays.size + 1}-${id}.json`);
    replays.set(path, file);
    return `troupe sim replay ${shellWord(path)}`;
  };
  const { input, report } = await runCheck(session, paths, flags, replayOf).catch((error: unknown) => {
    throw localError(error);
  });
  const outcome = checkOutcome(report, flags);
  const sarif = checkSarif(outcome.result, session.version);
  if (flags.report !== undefined) {
    await writeFile(join(flags.report, SARIF_FILE), sarif);
    for (const [path, file] of replays) await writeFile(path, `${JSON.stringify(file, null, 2)}\n`);
  }
  const text = flags.output === 'sarif' ? sarif : terminalReport(outcome, flags.all);
  const exitCode = await deliver(session, outcome, flags, text);
  if (flags.fix) {
    const shown = report.findings.filter(({ advisory }) => flags.all || !advisory);
    for (const line of await fixFiles(shown, input)) session.warn(line);
  }
  return exitCode;
}

async function removeOwnFiles(directory: string): Promise<void> {
  for (const name of await readdir(directory))
    if (name === SARIF_FILE || REPLAY_FILE.test(name)) await rm(join(directory, name));
}

async function runCheck(
  session: Session,
  paths: readonly string[],
  flags: CheckFlags,
  replayOf: CheckOptions['replayOf'],
): Promise<{ input: CheckInput; report: CheckReport }> {
  const { io, clock, globals } = session;
  const seed = firstSeed(flags);
  const workers = integerFlag('workers', flags.workers, 1, MAX_WORKERS);
  const { recursive, only, fix: patchesText } = flags;
  const failOn = failOnFlag(flags);
  const { namespace } = globals;
  await using revisions = new Revisions(io);
  const sides = await revisions.sidesOf(paths, { ...flags, namespace });
  if (flags.fix) checkFixable(paths);
  const input = await loadInput({ ...sides, recursive, namespace, waits: flags.wait });
  const config = readConfig(
    input,
    flags.config === undefined ? undefined : await readDocument(session, flags.config),
  );
  await using pool = new WorkerPool(workers ?? availableParallelism(), [], io);
  const map: CheckOptions['map'] = (items, work) =>
    pool.map(
      items,
      (item, run) => work(item, (options) => run({ type: 'runSeed', ...options })),
      workers ?? Math.ceil(items.length / EXPERIMENTS_PER_WORKER),
    );
  const progress = new Progress(io.stderr, clock).step('installing');
  try {
    const verifiesAdvice = flags.all || (flags.output ?? flags.report) !== undefined;
    const options = {
      input,
      config,
      seed,
      only,
      verifiesAdvice,
      patchesText,
      failOn,
      map,
      replayOf,
      onProgress: progress.update,
    };
    return { input, report: await checkApplication(options) };
  } finally {
    progress.done();
  }
}

function failOnFlag({ failOn, from, fromValues, fromSet }: CheckFlags): CheckReport['failOn'] {
  if (failOn !== undefined && failOn !== 'all' && failOn !== 'new')
    throw new UsageError(`invalid argument "${failOn}" for "--fail-on" flag: must be all or new`);
  if (failOn === 'new' && !(from ?? fromValues ?? fromSet))
    throw new UsageError('--fail-on new needs a release to compare with: pass --from');
  return failOn;
}

async function readDocument({ io }: Session, path: string): Promise<Manifest> {
  const sources = await io.sources(path, false);
  const [document, second] = sources.flatMap(({ text, name }) => orThrow(parseManifests(text, name)));
  if (!document || second) throw new UsageError(`${path} must contain exactly one document, of kind Check`);
  return document;
}

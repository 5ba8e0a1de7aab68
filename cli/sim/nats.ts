// `troupe sim nats`: runs the user's NATS program under faults, and prints what ended differently.
import type { Command } from 'commander';
import { shellWord } from '../../daemon/printed-command.ts';
import { FAULT_TYPES } from '../../lab/nats/faults.ts';
import { NATS_TEST_CONFIG, type NatsTestConfig } from '../../lab/nats/options.ts';
import type { NatsReport } from '../../lab/nats/result.ts';
import { testNats } from '../../lab/nats/test-nats.ts';
import { natsHtml } from '../../lab/reports/nats-html.tsx';
import { natsJunit } from '../../lab/reports/nats-junit.ts';
import {
  failureGroups,
  failureLines,
  idsOf,
  natsTotals,
  passLimits,
  type ReplayLine,
  sampleWords,
} from '../../lab/reports/nats-text.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { Findings } from '../../schemas/findings.ts';
import { locate, type Manifest, parseDocuments } from '../../schemas/manifest.ts';
import { collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';
import { documentText } from '../print/output.ts';
import type { Session } from '../session.ts';
import { Progress } from '../up/progress.ts';
import { durationFlag, firstSeed, integerFlag, type RunFlags } from './flags.ts';
import { localError } from './inputs.ts';
import { paragraphsText, prepareOutput, VERDICTS, writeReportFiles } from './output.ts';

export interface NatsFlags extends RunFlags {
  readonly config?: string;
  readonly driver?: string;
  readonly check?: string;
  readonly strict?: boolean;
  readonly only?: string[];
  readonly runs?: string;
  readonly idle?: string;
  readonly settle?: string;
  readonly timeout?: string;
  readonly parallel?: string;
}

const REPLAYED_FLAGS = ['config', 'driver', 'check', 'idle', 'settle', 'timeout', 'parallel'] as const;
const LINE_WIDTH = 110;

const HELP = `
The program gets NATS_URL, HTTP_URL, STATE_DIR, PORT and TROUPE_RUN_NAME, and the same values in place of {nats},
{http}, {dir}, {port} and {run-name} in its arguments.
Fault types: ${FAULT_TYPES.slice(0, 7).join(', ')},
${FAULT_TYPES.slice(7, 14).join(', ')},
${FAULT_TYPES.slice(14).join(', ')}.
An outage runs only on request: --only outage refuses connections for 30s, and --only outage:2m for that time.

Only your own --check shows that the results are right. Without one, a result that is wrong in every run passes.
Exit codes: 0 if no check failed and the faults that ran changed no compared result, apart from the reported gaps;
1 if a run failed; 2 for invalid input or no verdict.

Examples:
  troupe sim nats --config nats-test.yaml --check ./check-ledger -- node worker.js
  troupe sim nats --driver ./send-orders --report out/ -- ./worker --url {nats}`;

export function declareNats(sim: Command): void {
  sim
    .command('nats')
    .description('Run your NATS program with one fault at each step, and compare the results')
    .usage('[options] -- COMMAND [args...]')
    .argument('[command...]', "the program's command line")
    .option('--config <file>', 'YAML or JSON file with the streams, buckets and messages')
    .option('--driver <command>', 'shell command that sends the input')
    .option('--check <command>', 'shell command that must succeed at the end of each run')
    .option('--strict', 'fail if the test has a gap, such as a socket or a file that it does not compare')
    .option('--only <fault>', 'run only this fault type or fault ID; may be repeated', collectRepeated)
    .option('--runs <number>', 'most fault runs; of more faults, a sample runs (default: 100)')
    .option('--seed <number>', 'seed of the sample (default: 1)')
    .option('--idle <duration>', 'idle time after which a message is finished without faults (default: 1s)')
    .option('--settle <duration>', 'time without progress after which a wrong result is final (default: 12s)')
    .option('--timeout <duration>', 'real time after which a step ends without a verdict (default: 5m)')
    .option('--parallel <number>', 'number of runs at a time (default: 8)')
    .option('--report <directory>', 'write HTML, JSON and JUnit reports to this directory')
    .option('-o, --output <format>', 'output format: json or junit')
    .addHelpText('after', HELP);
}

/** Resolves to the exit code. */
export async function runNats(session: Session, command: string[], flags: NatsFlags): Promise<number> {
  if (command.length === 0) throw new UsageError("the program's command is required after --", 'sim nats');
  await prepareOutput(flags);
  const { io, clock } = session;
  const progress = new Progress(io.stderr, clock).step('reading the configuration');
  let document: Manifest | undefined;
  let report: NatsReport;
  try {
    document = flags.config === undefined ? undefined : await readConfig(session, flags.config);
    const config = (document?.value ?? {}) as NatsTestConfig;
    report = await testNats({
      ...config,
      command,
      driver: flags.driver ?? config.driver,
      check: flags.check ?? config.check,
      strict: flags.strict ?? config.strict,
      seed: firstSeed(flags),
      runs: integerFlag('runs', flags.runs, 1, 100_000),
      only: flags.only,
      idleMs: durationFlag('idle', flags.idle),
      settleMs: durationFlag('settle', flags.settle),
      timeoutMs: durationFlag('timeout', flags.timeout),
      parallel: integerFlag('parallel', flags.parallel, 1, 64),
      signal: io.signal,
      onProgress: progress.update,
    });
  } catch (error) {
    throw inputError(error, document) ?? localError(error);
  } finally {
    progress.done();
  }
  const replay = replayLine(command, flags);
  const junit = (): string => natsJunit(report, replay);
  if (flags.output) io.stdout.write(flags.output === 'json' ? documentText(report, 'json') : junit());
  else io.stdout.write(terminalReport(report, replay));
  for (const line of passLimits(report)) session.warn(line);
  await writeReportFiles(session, flags, report, { html: () => natsHtml(report, replay), junit });
  return VERDICTS[report.verdict].code;
}

async function readConfig(session: Session, path: string): Promise<Manifest> {
  const onWarning = (warning: string): void => session.warn(`Warning: ${warning}`);
  const sources = await session.io.sources(path, false);
  const documents = sources.flatMap(({ text, name }) => parseDocuments(text, name, { onWarning }));
  if (documents.length !== 1)
    throw new UsageError(`--config must be a file with one document, but "${path}" has ${documents.length}`);
  const document = documents[0]!;
  const findings = new Findings();
  NATS_TEST_CONFIG(document.value, '', findings);
  const { causes } = findings;
  if (causes.length === 0) return document;
  throw locate(new TroupeError('INVALID', 'invalid configuration', { details: { causes } }), document);
}

/** Names the flag, or the file and line, instead of the library's option. */
function inputError(error: unknown, document: Manifest | undefined): Error | undefined {
  if (!hasCode(error, 'BAD_REQUEST')) return undefined;
  const { option, reason } = error.details;
  if (typeof option !== 'string') return undefined;
  const [, flag] = /^options\.(only|driver|check|settle|timeout)/.exec(option) ?? [];
  if (flag) return new UsageError(`invalid argument for "--${flag}" flag: ${reason}`);
  return (
    document && new TroupeError('SETUP', `${document.file}:${document.lineOf(option)}: ${option}: ${reason}`)
  );
}

function replayLine(command: readonly string[], flags: NatsFlags): ReplayLine {
  const kept = REPLAYED_FLAGS.flatMap((name) =>
    flags[name] === undefined ? [] : [`--${name}`, flags[name]],
  );
  if (flags.strict) kept.push('--strict');
  return ({ fault }) => {
    const only = fault.type === 'none' ? [] : ['--only', fault.id];
    return ['troupe', 'sim', 'nats', ...kept, ...only, '--', ...command].map(shellWord).join(' ');
  };
}

function wrapped(title: string, words: readonly string[]): string[] {
  const lines = words.length > 0 ? [title] : [];
  for (const word of words)
    lines.push(`${lines.at(-1)!.length + word.length < LINE_WIDTH ? lines.pop() : ' '} ${word}`);
  return lines;
}

function terminalReport(report: NatsReport, replay: ReplayLine): string {
  const { runs, notCompared, warnings, verdict } = report;
  return paragraphsText([
    ...failureGroups(report).map(([run, ...others]) => [
      ...failureLines(run!, replay),
      ...wrapped('Also with:', idsOf(others)),
    ]),
    [
      ...wrapped('Sampled:', sampleWords(report)),
      ...wrapped('Not reached:', idsOf(runs.filter(({ outcome }) => outcome === 'not-reached'))),
      ...notCompared.map((text) => `Not compared: ${text}`),
      ...warnings.map((warning) => `Warning: ${warning}`),
    ],
    [`${VERDICTS[verdict].word}: ${natsTotals(report)}`],
  ]);
}

// `troupe sim nats`: runs the user's NATS program under faults, and prints what ended differently.
import type { Command } from 'commander';
import { shellWord } from '../../daemon/printed-command.ts';
import { FAULT_TYPES } from '../../lab/nats/faults.ts';
import { NATS_TEST_CONFIG, type NatsTestConfig } from '../../lab/nats/options.ts';
import type { NatsReport } from '../../lab/nats/result.ts';
import { natsOutcome } from '../../lab/nats/test-nats.ts';
import { PASS_LIMITS, type ReplayLine, scopeLines } from '../../lab/reports/nats-report.ts';
import type { Outcome } from '../../lab/reports/test-error.ts';
import { reportParagraphs } from '../../lab/reports/text.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { Findings } from '../../schemas/findings.ts';
import { locate, type Manifest, parseDocuments } from '../../schemas/manifest.ts';
import { collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';
import type { Session } from '../session.ts';
import { Progress } from '../up/progress.ts';
import { declareVerdictFlags, deliver, EXIT_CODES_HELP, paragraphsText, prepareDelivery } from './deliver.ts';
import { durationFlag, firstSeed, integerFlag, type RunFlags } from './flags.ts';
import { localError } from './inputs.ts';

export interface NatsFlags extends RunFlags {
  readonly config?: string;
  readonly driver?: string;
  readonly check?: string;
  readonly only?: string[];
  readonly runs?: string;
  readonly idle?: string;
  readonly settle?: string;
  readonly timeout?: string;
  readonly parallel?: string;
}

const REPLAYED_FLAGS = ['config', 'driver', 'check', 'idle', 'settle', 'timeout', 'parallel'] as const;

const HELP = `
The program gets NATS_URL, HTTP_URL, STATE_DIR, PORT and TROUPE_RUN_NAME, and the same values in place of {nats},
{http}, {dir}, {port} and {run-name} in its arguments.
Fault types: ${FAULT_TYPES.slice(0, 7).join(', ')},
${FAULT_TYPES.slice(7, 14).join(', ')},
${FAULT_TYPES.slice(14).join(', ')}.
An outage refuses connections for 30s, and with --only outage:2m for that time.

Only your own --check shows that the results are right. Without one, a result that is wrong in every run passes.
${EXIT_CODES_HELP}

Examples:
  troupe sim nats --config nats-test.yaml --check ./check-ledger -- node worker.js
  troupe sim nats --driver ./send-orders --report out/ -- ./worker --url {nats}`;

export function declareNats(sim: Command): void {
  const command = sim
    .command('nats')
    .description('Run your NATS program with one fault at each step, and compare the results')
    .usage('[options] -- COMMAND [args...]')
    .argument('[command...]', "the program's command line")
    .option('--config <file>', 'YAML or JSON file with the streams, buckets and messages')
    .option('--driver <command>', 'shell command that sends the input')
    .option('--check <command>', 'shell command that must succeed at the end of each run')
    .option('--only <fault>', 'run only this fault type or fault ID; may be repeated', collectRepeated)
    .option('--runs <number>', 'most fault runs; of more faults, a sample runs (default: 100)')
    .option('--seed <number>', 'seed of the sample (default: 1)')
    .option('--idle <duration>', 'idle time after which a message is finished without faults (default: 1s)')
    .option('--settle <duration>', 'time without progress after which a wrong result is final (default: 12s)')
    .option('--timeout <duration>', 'real time after which a step ends without a verdict (default: 5m)')
    .option('--parallel <number>', 'number of runs at a time (default: 8)')
    .option('--report <directory>', 'write HTML, JSON and JUnit reports to this directory')
    .option('-o, --output <format>', 'output format: json, junit or html');
  declareVerdictFlags(command).addHelpText('after', HELP);
}

/** Resolves to the exit code. */
export async function runNats(session: Session, command: string[], flags: NatsFlags): Promise<number> {
  if (command.length === 0) throw new UsageError("the program's command is required after --", 'sim nats');
  await prepareDelivery(flags);
  const { io, clock } = session;
  const progress = new Progress(io.stderr, clock).step('reading the configuration');
  let document: Manifest | undefined;
  let outcome: Outcome<NatsReport>;
  try {
    document = flags.config === undefined ? undefined : await readConfig(session, flags.config);
    const config = (document?.value ?? {}) as NatsTestConfig;
    const options = {
      ...config,
      command,
      driver: flags.driver ?? config.driver,
      check: flags.check ?? config.check,
      accept: [...(config.accept ?? []), ...(flags.accept ?? [])],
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
    };
    outcome = await natsOutcome(options, replayLine(command, flags));
  } catch (error) {
    throw inputError(error, document) ?? localError(error);
  } finally {
    progress.done();
  }
  if (outcome.result.passed) for (const line of PASS_LIMITS) session.warn(line);
  const text = paragraphsText([scopeLines(outcome.result), ...reportParagraphs(outcome.report)]);
  return deliver(session, outcome, flags, text);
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
  kept.push(...(flags.accept ?? []).flatMap((name) => ['--accept', name]));
  if (flags.strict !== undefined) kept.push(flags.strict ? '--strict' : '--no-strict');
  return (id) => {
    const only = id === undefined ? [] : ['--only', id];
    return ['troupe', 'sim', 'nats', ...kept, ...only, '--', ...command].map(shellWord).join(' ');
  };
}

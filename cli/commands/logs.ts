// `troupe logs`: prints container logs.
import type { Client } from '../../client/index.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import {
  type LogReadOptions,
  type LogsFlags,
  parseIntegerAtLeast,
  parseLogOptions,
} from '../logs/options.ts';
import { LinePrefixer } from '../logs/prefix.ts';
import { findLogPods, type LogSource, listLogSources, parseLogTarget } from '../logs/sources.ts';
import { WAIT_FLAG } from '../services/pods.ts';
import type { Session } from '../session.ts';

const DEFAULT_MAX_LOG_REQUESTS = 5;

export const command: CommandDefinition<LogsFlags> = {
  takesDirectory: true,
  declare(command) {
    command
      .argument('[pod...]', 'POD or TYPE/NAME, such as svc/web or deploy/web')
      .usage('[-f] [-p] (POD | TYPE/NAME | -l SELECTOR) [-c CONTAINER] [options]')
      .option('-f, --follow', 'stream new log lines')
      .option('-p, --previous', "print the log of the container's previous run")
      .option('--tail <lines>', 'number of recent lines to print; -1 for all (default with a selector: 10)')
      .option('--since <duration>', 'only lines newer than a duration, such as 5s, 2m or 3h')
      .option('--since-time <time>', 'only lines after this time (RFC 3339)')
      .option('--timestamps', 'prefix each line with its timestamp')
      .option('-c, --container <name>', 'container name')
      .option('--all-containers', 'include all containers of the pod')
      .option('-l, --selector <selector>', 'label selector, such as app=web')
      .option('--prefix', 'prefix each line with the pod and container name')
      .option('--limit-bytes <bytes>', 'maximum bytes to print from each log')
      .option(
        '--max-log-requests <number>',
        'maximum number of logs to follow concurrently',
        String(DEFAULT_MAX_LOG_REQUESTS),
      )
      .option(...WAIT_FLAG)
      .option('--ignore-errors', 'continue if a log cannot be read')
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # Follow the container "main" of the pod web',
          '  troupe logs -f web -c main',
          '  # Print recent lines from all pods labelled app=web',
          '  troupe logs -l app=web --all-containers --prefix',
        ].join('\n'),
      );
  },
  async run(session, args, flags) {
    const target = parseLogTarget(args, flags);
    const logOptions = parseLogOptions(flags);
    const maxRequests = parseIntegerAtLeast(
      '--max-log-requests',
      flags.maxLogRequests ?? String(DEFAULT_MAX_LOG_REQUESTS),
      1,
    );
    const client = await session.client();
    const pods = await findLogPods(session, client, target, flags);
    if (pods.length === 0) session.warn(`No resources found in ${session.namespace} namespace.`);
    const sources = listLogSources(session, pods, target, flags.allContainers === true);
    if (flags.follow && sources.length > maxRequests) {
      throw new UsageError(
        `you are attempting to follow ${sources.length} log streams, ` +
          `but maximum allowed concurrency is ${maxRequests}, ` +
          'use --max-log-requests to increase the limit',
      );
    }
    const prints = sources.map((source) => () => print(session, client, source, logOptions, flags));
    if (flags.follow) await Promise.all(prints.map((one) => one()));
    else for (const one of prints) await one();
    return 0;
  },
};

async function print(
  session: Session,
  client: Client,
  source: LogSource,
  logOptions: LogReadOptions,
  flags: LogsFlags,
): Promise<void> {
  const { io } = session;
  const { pod, container } = source;
  const { name, namespace = 'default' } = pod.metadata;
  const prefix = flags.prefix ? new LinePrefixer(`[pod/${name}/${container}] `) : undefined;
  try {
    const options = { ...logOptions, container, signal: io.signal };
    for await (const bytes of client.logs(`${namespace}/${name}`, options)) {
      io.stdout.write(prefix ? prefix.prefixLines(bytes) : bytes);
      await io.stdout.drained();
    }
  } catch (error) {
    if (!flags.ignoreErrors) throw error;
    session.warn(`error: ${(error as Error).message}`);
  } finally {
    if (prefix) io.stdout.write(prefix.end());
  }
}

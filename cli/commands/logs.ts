// `troupe logs`: prints container logs.
import { TroupeError } from '../../schemas/errors.ts';
import type { CommandDefinition } from '../command.ts';
import { checkConcurrency, PodsFollower } from '../logs/follow.ts';
import { type LogsFlags, parseIntegerAtLeast, parseLogOptions } from '../logs/options.ts';
import { printLog } from '../logs/print.ts';
import { PodSelection } from '../logs/selection.ts';
import { findLogSources, getTarget, parseLogTarget } from '../logs/sources.ts';

const DEFAULT_MAX_LOG_REQUESTS = 200;

export const command: CommandDefinition<LogsFlags> = {
  takesDirectory: true,
  declare(command) {
    command
      .argument('[pod...]', 'POD or TYPE/NAME, such as svc/web or deploy/web')
      .usage('[-f] [-p] (POD | TYPE/NAME | -l SELECTOR) [-c CONTAINER] [options]')
      .option('-f, --follow', 'stream new log lines; of a workload or selector, from all its pods')
      .option('-p, --previous', "print the log of the container's previous run")
      .option('--deleted', 'print the logs of all deleted pods of this name or workload')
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
      .option(
        '--pod-running-timeout <duration>',
        'how long to wait for a pod (default: 1m; with -f, no limit)',
      )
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
          '  # Follow all pods of a Deployment, also through a rollout',
          '  troupe logs -f deployment/web --prefix',
          '  # Print what its deleted pods logged, such as those of a release that was undone',
          '  troupe logs deployment/web --deleted',
        ].join('\n'),
      );
  },
  async run(session, args, flags) {
    const target = parseLogTarget(args, flags);
    const options = parseLogOptions(flags);
    const maxRequests = parseIntegerAtLeast(
      '--max-log-requests',
      flags.maxLogRequests ?? String(DEFAULT_MAX_LOG_REQUESTS),
      1,
    );
    const client = await session.client();
    let found = await getTarget(session, client, target);
    const selectsMany = target.kind !== undefined || target.name === undefined;
    if (flags.follow && !flags.previous && selectsMany && !(found instanceof TroupeError)) {
      const selection = new PodSelection(client, session.namespace, found ?? flags.selector!);
      const follower = new PodsFollower(session, client, { selection, target, options, flags, maxRequests });
      await follower.follow();
      if (follower.hasFollowed || session.io.signal.aborted)
        return follower.hasLost && !flags.ignoreErrors ? 1 : 0;
      // The Job has finished or the target is gone, and its pods were deleted before.
      found = await getTarget(session, client, target);
    }
    const sources = await findLogSources({ session, client, target, flags }, found);
    if (flags.follow) checkConcurrency(sources.length, maxRequests);
    const prints = sources.map((source) => () => printLog(session, client, source, options, flags));
    if (flags.follow) await Promise.all(prints.map((one) => one()));
    else for (const one of prints) await one();
    return 0;
  },
};

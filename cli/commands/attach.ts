// `troupe attach`: attaches to the standard streams of a running container.
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { chooseContainer, getActivePod } from '../pods.ts';
import { resolvePodArgument, WAIT_FLAG, type WaitFlags } from '../services/pods.ts';
import { pipeTerminal } from '../terminal.ts';
import { wantsTty } from './exec.ts';

interface AttachFlags extends WaitFlags {
  readonly stdin?: boolean;
  readonly tty?: boolean;
  readonly quiet?: boolean;
  readonly container?: string;
}

export const command: CommandDefinition<AttachFlags> = {
  declare(command) {
    command
      .argument('[pod...]', 'POD or TYPE/NAME, such as svc/web or deploy/web')
      .usage('(POD | TYPE/NAME) [-c CONTAINER] [flags]')
      .option('-c, --container <name>', 'container name')
      .option('-i, --stdin', 'pass standard input to the container')
      .option('-t, --tty', "attach to the container's terminal")
      .option('-q, --quiet', "print only the container's output")
      .option(...WAIT_FLAG)
      .addHelpText(
        'after',
        ['', 'Examples:', '  # Stream the output of pod web', '  troupe attach web'].join('\n'),
      );
  },
  async run(session, [word, ...more], flags) {
    if (word === undefined || more.length > 0) {
      throw new UsageError('at least 1 argument is required for attach: POD or TYPE/NAME', 'attach');
    }
    const path = `${session.namespace}/${(await resolvePodArgument(session, word, 'attach to', flags)).pod}`;
    const client = await session.client();
    const pod = await getActivePod(client, path, 'attach');
    const container = chooseContainer(session, pod, flags.container, flags.quiet);
    const all = [
      ...(pod.spec?.initContainers ?? []),
      ...(pod.spec?.containers ?? []),
      ...(pod.spec?.ephemeralContainers ?? []),
    ];
    const spec = all.find(({ name }) => name === container);
    const stdin = flags.stdin === true;
    let tty = wantsTty(session, flags);
    if (tty && !spec?.tty) {
      session.warn(`error: Unable to use a TTY - container ${container} did not allocate one`);
      tty = false;
    }
    if (tty && stdin && !flags.quiet) {
      session.warn("If you don't see a command prompt, try pressing enter.");
    }
    const options = { container, stdin, tty: spec?.tty === true, signal: session.io.signal };
    const remote = await client.attach(path, options);
    return pipeTerminal(session.io, remote, { stdin, tty });
  },
};

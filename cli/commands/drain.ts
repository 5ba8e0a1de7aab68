// `troupe drain`: cordons a node, evicts its pods and waits until they are deleted. Evictions that a
// PodDisruptionBudget refuses are retried. Follows kubectl's rules, flags and messages.
import type { Client } from '../../client/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { Node } from '../../schemas/node.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { markDryRun, parseDryRun } from '../change/dry-run.ts';
import type { CommandDefinition } from '../command.ts';
import { selectPodsToDrain } from '../drain/filters.ts';
import { PodEvictor } from '../drain/pod-evictor.ts';
import { AlreadyReportedError, UsageError } from '../errors.ts';
import { selectNodes, setSchedulable } from '../nodes.ts';
import { parseDuration } from '../print/time.ts';
import type { Session } from '../session.ts';

interface DrainOptions {
  readonly selector?: string;
  readonly podSelector?: string;
  readonly ignoreDaemonsets?: boolean;
  readonly deleteEmptydirData?: boolean;
  readonly force?: boolean;
  readonly disableEviction?: boolean;
  readonly gracePeriod?: string;
  readonly timeout?: string;
  readonly dryRun?: string | true;
}

export const command: CommandDefinition<DrainOptions> = {
  declare(command) {
    command
      .argument('[nodes...]', 'nodes to drain')
      .usage('(NODE... | -l LABELS) [options]')
      .option('-l, --selector <labels>', 'label selector for nodes')
      .option('--pod-selector <labels>', 'evict only pods that match this label selector')
      .option('--ignore-daemonsets', 'skip pods managed by a DaemonSet')
      .option('--delete-emptydir-data', 'also evict pods with emptyDir volumes; their data is deleted')
      .option('--force', 'also evict pods that have no controller to replace them')
      .option('--disable-eviction', 'delete pods directly, bypassing PodDisruptionBudgets')
      .option(
        '--grace-period <seconds>',
        "seconds allowed for each pod to terminate; negative uses the pod's setting",
        '-1',
      )
      .option('--timeout <duration>', 'maximum time to wait; 0 means no limit', '0')
      .option('--dry-run [mode]', 'validate without evicting: =server (if no mode is given) or =none')
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # Drain node "n1", including pods without a controller',
          '  troupe drain n1 --force',
          '',
          '  # Give pods 15 minutes to terminate; fail if any has no controller',
          '  troupe drain n1 --grace-period=900',
        ].join('\n'),
      );
  },
  run: drain,
};

async function drain(session: Session, names: string[], options: DrainOptions): Promise<void> {
  const dryRun = parseDryRun(options.dryRun);
  const graceSeconds = parseGracePeriod(options.gracePeriod ?? '-1');
  const timeoutMs = parseDuration(options.timeout ?? '0');
  if (timeoutMs === undefined)
    throw new UsageError(`invalid argument "${options.timeout}" for "--timeout" flag`);
  const client = await session.client();
  const nodes = await selectNodes(client, 'drain', names, options);
  for (const node of nodes) await setSchedulable(session, client, node, false, dryRun);
  const evictor = new PodEvictor({
    session,
    client,
    dryRun,
    graceSeconds,
    timeoutMs,
    useEvictionApi: options.disableEviction !== true,
  });
  const pending: string[] = [];
  const failures: string[] = [];
  for (const { metadata } of nodes) {
    const errors = await drainNode(session, client, metadata.name, options, evictor);
    if (errors.length === 0) session.print(markDryRun(`node/${metadata.name} drained`, dryRun));
    else {
      pending.push(metadata.name);
      failures.push(...errors);
      const text = errors.length === 1 ? errors[0] : `[${errors.join(', ')}]`;
      session.warn(
        `error: unable to drain node "${metadata.name}" due to error: ${text}, continuing command...`,
      );
    }
  }
  if (pending.length === 0) return;
  session.warn('There are pending nodes to be drained:');
  for (const name of pending) session.warn(` ${name}`);
  for (const fault of failures) session.warn(fault);
  throw new AlreadyReportedError();
}

/** Evicts the node's pods. Resolves to the errors that prevented the drain. */
async function drainNode(
  session: Session,
  client: Client,
  node: Node['metadata']['name'],
  options: DrainOptions,
  evictor: PodEvictor,
): Promise<string[]> {
  const criteria = { fieldSelector: `spec.nodeName=${node}`, labelSelector: options.podSelector };
  const pods = (await client.list('pods', criteria)).items as Pod[];
  const {
    evictable: podsToEvict,
    warnings,
    errors,
  } = selectPodsToDrain(pods, {
    ignoreDaemonsets: options.ignoreDaemonsets === true,
    deleteEmptydirData: options.deleteEmptydirData === true,
    force: options.force === true,
  });
  if (errors.length > 0) return [...errors];
  if (warnings !== '') session.warn(`Warning: ${warnings}`);
  try {
    return await evictor.evictAll(podsToEvict);
  } catch (error) {
    if (!hasCode(error, 'FORBIDDEN', 'INTERNAL', 'INVALID')) throw error;
    return [error.message];
  }
}

function parseGracePeriod(text: string): number | undefined {
  const seconds = Number(text);
  if (!Number.isInteger(seconds)) {
    throw new UsageError(
      `invalid argument "${text}" for "--grace-period" flag: must be a whole number`,
      'drain',
    );
  }
  return seconds < 0 ? undefined : seconds;
}

// `troupe rollout`: shows the status and history of a workload's rollout, and pauses, resumes, restarts or undoes it.
import { canonicalTemplate } from '../../actors/workload/deployment/template.ts';
import { definitionName } from '../../client/actor-rollback.ts';
import type { Client } from '../../client/index.ts';
import { retryOnConflict } from '../../client/retry-on-conflict.ts';
import { RolloutError } from '../../client/rollout/error.ts';
import { rolloutProgress } from '../../client/rollout/progress.ts';
import { findRollbackTarget, listRevisions, type WorkloadRevision } from '../../client/rollout/revisions.ts';
import { rolledBack } from '../../client/rollout/undo.ts';
import { definitionKind } from '../../schemas/custom/definition.ts';
import { findKind } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { timestamp } from '../../schemas/time.ts';
import type { Deployment } from '../../schemas/workload/deployment.ts';
import { RESTARTED } from '../../schemas/workload/well-known-keys.ts';
import type { CommandDefinition } from '../command.ts';
import { describeTemplate } from '../describe/workload.ts';
import { DescribeWriter } from '../describe/writer.ts';
import { UsageError } from '../errors.ts';
import { changeText, type ObjectFormat, parseOutputFormat, typedName } from '../print/output.ts';
import { alignRows, oneLine } from '../print/table.ts';
import { parseDuration } from '../print/time.ts';
import { parseSelections, resolveClientPaths, resolveKindName, runForEach } from '../resources.ts';
import type { Session } from '../session.ts';
import { parseNonNegativeFlag } from '../workloads/generate-deployment.ts';

interface RolloutOptions {
  readonly selector?: string;
  readonly watch?: string;
  readonly timeout?: string;
  readonly revision?: string;
  readonly toRevision?: string;
  readonly output?: string;
}

interface StepOptions extends Omit<RolloutOptions, 'output'> {
  readonly output: ObjectFormat | undefined;
  /** The plural name of the workload's kind. */
  readonly plural: string;
}

type Step = (session: Session, client: Client, path: string, options: StepOptions) => Promise<void>;

/** The kinds that have rollouts. DaemonSets and StatefulSets support only `SET_SUBCOMMANDS`. */
const ROLLOUT_KINDS: readonly string[] = ['deployments', 'daemonsets', 'statefulsets'];
const SET_SUBCOMMANDS: readonly string[] = ['status', 'history', 'undo', 'restart'];
const CHANGE_CAUSE = 'kubernetes.io/change-cause';

export const command: CommandDefinition<RolloutOptions> = {
  declare(command) {
    command
      .argument('[args...]')
      .usage('(status | history | undo | restart | pause | resume) (KIND [NAME...] | KIND/NAME...) [options]')
      .option('-l, --selector <labels>', 'label selector (default without names: all objects)')
      .option('-w, --watch [watch]', 'status: wait until the rollout finishes', 'true')
      .option('--timeout <duration>', 'status: maximum time to wait; 0 means no limit', '0')
      .option('--revision <number>', 'status: the revision to wait for; history: the revision to show', '0')
      .option('--to-revision <number>', 'undo: the revision to restore; 0 means the previous one', '0')
      .option('-o, --output <format>', 'output format: json, yaml or name (history prints the ReplicaSets)')
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # Wait for the rollout to finish',
          '  troupe rollout status deploy/web',
          '',
          '  # Wait until the actors of a kind from defineKind are upgraded',
          '  troupe rollout status orders',
          '',
          '  # Roll back to the previous revision',
          '  troupe rollout undo deploy/web',
        ].join('\n'),
      );
  },
  async run(session, [word = '', ...args], options) {
    const step = Object.hasOwn(STEPS, word) ? STEPS[word as keyof typeof STEPS] : undefined;
    if (word === '') throw new UsageError(`must specify one of ${Object.keys(STEPS).join(', ')}`, 'rollout');
    if (!step)
      throw new UsageError(`unknown command "${word}" for "troupe rollout"`, 'rollout', { verb: word });
    if (args.length === 0) throw new UsageError('required resource not specified');
    const definitions = word === 'status' ? await definitionsOfUserKinds(session, args) : undefined;
    if (definitions) {
      if (options.selector !== undefined || Number(options.revision) !== 0)
        throw new UsageError('a kind from defineKind takes neither --selector nor --revision', 'rollout');
      const own = { ...options, output: undefined, plural: definitionKind.plural };
      const client = await session.client();
      return runForEach(session, definitions, (name) => status(session, client, name, own));
    }
    const selections = parseSelections(args, `rollout ${word}`);
    const other = selections.find(({ kind }) => !ROLLOUT_KINDS.includes(kind.plural));
    if (other) throw new UsageError(`no rollout has been implemented for ${other.kind.plural}`);
    const unsupported = selections.find(
      ({ kind }) => kind.plural !== 'deployments' && !SET_SUBCOMMANDS.includes(word),
    );
    if (unsupported) throw new UsageError(`rollout ${word} is not supported for ${unsupported.kind.plural}`);
    const output = parseOutputFormat(options.output, ['json', 'yaml', 'name']);
    const client = await session.client();
    const { selector } = options;
    const named: { plural: string; path: string }[] = [];
    for (const selection of selections) {
      const paths = (await resolveClientPaths(session, client, selection, { selector, all: true })) ?? [];
      named.push(...paths.map((path) => ({ plural: selection.kind.plural, path })));
    }
    if (named.length === 0) session.warn(`No resources found in ${session.namespace} namespace.`);
    return runForEach(session, named, ({ plural, path }) =>
      step(session, client, path, { ...options, output, plural }).catch((error: unknown) => {
        throw error instanceof RolloutError ? new UsageError(oneLine(error.message)) : error;
      }),
    );
  },
};

/** Undefined if the arguments are not a list of users' kinds, such as `orders,carts`. */
async function definitionsOfUserKinds(
  session: Session,
  [words = '', ...names]: readonly string[],
): Promise<string[] | undefined> {
  if (names.length > 0 || words.includes('/') || words.split(',').some((word) => findKind(word)))
    return undefined;
  const known = await (await session.client()).kinds.refresh();
  const kinds = words.split(',').map((word) => resolveKindName(word, known));
  return kinds.every((kind) => kind.isSelectableByState) ? kinds.map(definitionName) : undefined;
}

const getDeployment = async (client: Client, path: string) =>
  (await client.get('deployments', path)) as Deployment;
const printResult = (session: Session, { output }: StepOptions, object: KubeObject, outcome: string) =>
  session.io.stdout.write(changeText(object, outcome, output));

const status: Step = async (session, client, path, options) => {
  const revision = parseNonNegativeFlag('revision', options.revision ?? '0');
  const timeoutMs = parseDuration(options.timeout ?? '0');
  if (timeoutMs === undefined) {
    throw new UsageError(`invalid argument "${options.timeout}" for "--timeout" flag`);
  }
  const { metadata } = await client.get(options.plural, path);
  const stopped = new AbortController();
  const end = () => stopped.abort();
  session.io.signal.addEventListener('abort', end);
  const timer = timeoutMs > 0 ? session.clock.after(timeoutMs, end) : undefined;
  const criteria = { namespace: metadata.namespace, fieldSelector: `metadata.name=${metadata.name}` };
  const failure = async (text: string) => {
    const { causeText } = await import('../../client/causes.ts');
    return new UsageError(text + (await causeText(client, await client.get(options.plural, path))));
  };
  try {
    for await (const { type, object } of client.watch(options.plural, {
      ...criteria,
      signal: stopped.signal,
    })) {
      if (type === 'BOOKMARK') continue;
      if (type === 'DELETED') throw new UsageError('object has been deleted');
      const { text, isDone } = rolloutProgress(object, revision);
      session.print(text);
      if (isDone || options.watch === 'false') return;
    }
  } catch (error) {
    throw error instanceof RolloutError ? await failure(oneLine(error.message)) : error;
  } finally {
    timer?.cancel();
    session.io.signal.removeEventListener('abort', end);
  }
  if (session.io.signal.aborted) throw session.interrupted();
  throw await failure('timed out waiting for the condition');
};

const history: Step = async (session, client, path, options) => {
  const workload = await client.get(options.plural, path);
  const revision = parseNonNegativeFlag('revision', options.revision ?? '0');
  const all = await listRevisions(client, workload);
  const revisions = all.filter(({ number }) => revision === 0 || number === revision);
  const name = typedName(workload);
  if (revision > 0 && revisions.length === 0) throw new UsageError('unable to find the specified revision');
  if (options.output) for (const { object } of revisions) printResult(session, options, object, '');
  else if (revision > 0) {
    const page = new DescribeWriter({
      nowMs: session.clock.now(),
      utcOffsetMinutes: session.io.utcOffsetMinutes,
    });
    describeTemplate(page, revisions[0]!.template);
    session.io.stdout.write(`${name} with revision #${revision}\n${page}\n`);
  } else session.io.stdout.write(`${name} \n${historyText(revisions)}\n`);
};

function historyText(revisions: readonly WorkloadRevision[]): string {
  if (revisions.length === 0) return 'No rollout history found.';
  const causeOf = ({ metadata }: KubeObject) => metadata.annotations?.[CHANGE_CAUSE] || '<none>';
  const rows = revisions.map(({ number, object }) => [number, causeOf(object)]);
  return alignRows([['REVISION', 'CHANGE-CAUSE'], ...rows], { minWidth: 0, padding: 2 });
}

const undo: Step = async (session, client, path, options) => {
  const revision = parseNonNegativeFlag('to-revision', options.toRevision ?? '0');
  await retryOnConflict(async () => {
    const workload = await client.get(options.plural, path);
    const previous = findRollbackTarget(workload, await listRevisions(client, workload), revision);
    const { paused, template } = (workload as Deployment).spec!;
    if (paused) {
      const fix = `resume it first with 'troupe rollout resume deployment/${workload.metadata.name}' and try again`;
      throw new UsageError(`you cannot rollback a paused deployment; ${fix}`);
    }
    if (canonicalTemplate(previous.template) === canonicalTemplate(template)) {
      const skipped = `skipped rollback (current template already matches revision ${revision})`;
      printResult(session, options, workload, skipped);
    } else printResult(session, options, await client.replace(rolledBack(workload, previous)), 'rolled back');
  });
};

const deploymentError = ({ metadata }: Deployment, reason: string) =>
  new UsageError(`deployments.apps "${metadata.name}" ${reason}`);

const restart: Step = async (session, client, path, options) => {
  const object = (await client.get(options.plural, path)) as Deployment;
  if (object.spec?.paused) {
    throw deploymentError(object, "can't restart paused deployment (run rollout resume first)");
  }
  const annotations = { [RESTARTED]: timestamp(session.clock.now()) };
  const patch = { spec: { template: { metadata: { annotations } } } };
  printResult(session, options, await client.patch(options.plural, path, patch), 'restarted');
};

const pause: Step = async (session, client, path, options) => {
  const deployment = await getDeployment(client, path);
  if (deployment.spec?.paused) throw deploymentError(deployment, 'is already paused');
  printResult(
    session,
    options,
    await client.patch('deployments', path, { spec: { paused: true } }),
    'paused',
  );
};

const resume: Step = async (session, client, path, options) => {
  const deployment = await getDeployment(client, path);
  if (!deployment.spec?.paused) throw deploymentError(deployment, 'is not paused');
  printResult(
    session,
    options,
    await client.patch('deployments', path, { spec: { paused: null } }),
    'resumed',
  );
};

const STEPS = { status, history, undo, restart, pause, resume };

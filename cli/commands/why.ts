// `troupe why`: names the root cause of an object's problem. For a user's actor it also names what that waits for, and
// for a pod it explains the placement, with each node's filter result and score. For a Service it lists the moves of
// its load balancer IP. Current Warnings that the cause does not cover are shown too. It also takes a NATS subject.

import { exitLines, explain, readDeletedExit } from '../../client/causes.ts';
import { type ActorFinding, diagnoseActor } from '../../client/diagnosis.ts';
import type { Client } from '../../client/index.ts';
import { listKeptPods } from '../../client/kept-logs.ts';
import { qualifiedKindName } from '../../client/target.ts';
import { findCondition } from '../../schemas/conditions.ts';
import { type Cause, formatCause } from '../../schemas/diagnosis/diagnose.ts';
import { currentWarnings } from '../../schemas/diagnosis/warnings.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { Event } from '../../schemas/event.ts';
import type { Kind } from '../../schemas/kind.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { NodeVerdict, PlacementReport } from '../../schemas/placement-report.ts';
import { ADDRESS_MOVED, addressMovesOf, type ShownMove } from '../../schemas/service/address-moves.ts';
import type { Service } from '../../schemas/service/kind.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { documentText, parseOutputFormat } from '../print/output.ts';
import { alignRows, oneLine } from '../print/table.ts';
import { parseSelections } from '../resources.ts';
import type { Session } from '../session.ts';
import { formatSubject, reportSubject, subjectIn } from '../why-subject.ts';

interface WhyOptions {
  readonly output?: string;
}

export const command: CommandDefinition<WhyOptions> = {
  takesDirectory: true,
  declare(command) {
    command
      .argument('<object...>', 'KIND/NAME, the name of a pod, or subject/SUBJECT')
      .usage('KIND/NAME [options]')
      .option('-o, --output <format>', 'output format: json or yaml')
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # Why is this rollout stuck?',
          '  troupe why deployment/web',
          '',
          '  # Why is this pod pending, or why is it on its node?',
          '  troupe why pod/web',
          '',
          '  # Which pods serve this NATS subject, or why does none?',
          '  troupe why subject/prices.get',
          '',
          '  # What does this actor wait for?',
          '  troupe why order/o1',
        ].join('\n'),
      );
  },
  async run(session, args, options) {
    const output = parseOutputFormat(options.output, ['json', 'yaml'] as const);
    const words = args.length === 1 && !args[0]!.includes('/') ? ['pod', args[0]!] : args;
    const client = await session.client();
    const isPod = /^pods?(\/|$)/.test(words[0]!);
    const kinds = isPod ? undefined : await client.kinds.refresh();
    // A user's kind can be named Subject, and keeps that name.
    const subject = kinds?.preferred.some(({ kind }) => kind === 'Subject') ? undefined : subjectIn(words);
    if (subject !== undefined) {
      const namespaces = { given: session.globals.namespace, current: session.namespace };
      const report = await reportSubject(client, subject, namespaces);
      session.io.stdout.write(
        output ? documentText({ kind: 'Diagnosis', ...report }, output) : formatSubject(report, formatCauses),
      );
      return 0;
    }
    const [selection, ...more] = parseSelections(words, 'why', kinds);
    if (selection?.names.length !== 1 || more.length > 0)
      throw new UsageError('exactly one object is required', 'why');
    const { kind, names } = selection;
    const path = kind.namespaced ? `${session.namespace}/${names[0]}` : names[0]!;
    const object = await client.get(qualifiedKindName(kind), path).catch(async (error) => {
      if (hasCode(error, 'NOT_FOUND') && !output) await printDeleted(session, client, kind, names[0]!);
      throw error;
    });
    const { causes, exit, isPast, unread } = await explain(client, object);
    const actor = kind.isSelectableByState ? await diagnoseActor(client, kind, object) : undefined;
    const known = causes.map(({ reason }) => reason);
    causes.push(...(actor?.causes.filter(({ reason }) => !known.includes(reason)) ?? []));
    const waits = actor?.waits ?? [];
    const report = kind.plural === 'pods' ? await placementOf(client, path) : undefined;
    const events = await eventsAbout(client, object);
    const moves = movesOf(object, events);
    const warnings = currentWarnings(object, events, client.clock.now()).filter(
      (warning) => !causes.some(({ reason }) => reason === warning.reason),
    );
    if (causes.length === 0) causes.push(...warnings.splice(0, 1));
    const log = exit ? exitLines(exit).map((line) => `${oneLine(line)}\n`) : [];
    const problems =
      formatCauses(causes) +
      log.join('') +
      (isPast ? 'Its owner has recovered since.\n' : '') +
      warnings.map((warning) => formatCauses([warning])).join('');
    const text = [problems, report && formatPlacementReport(report)].filter(Boolean).join('\n');
    const isHealthy = !text && waits.every(({ reason }) => reason === 'Timer');
    session.io.stdout.write(
      output
        ? documentText(
            {
              kind: 'Diagnosis',
              ...report,
              causes,
              ...(exit && { exit }),
              ...(isPast && { isPast }),
              ...(unread && { unread }),
              ...(actor && { waits }),
              ...(moves && { moves }),
            },
            output,
          )
        : (isHealthy ? `${kind.kind} ${oneLine(path)} has no problem.\n` : text) +
            (unread ? `${unread}\n` : '') +
            formatWaits(object, waits) +
            formatMoves(moves),
    );
    return 0;
  },
};

/** A pod or Job that is gone may have left a log. */
async function printDeleted(
  session: Session,
  client: Client,
  { kind, plural }: Kind,
  name: string,
): Promise<void> {
  if (plural !== 'pods' && plural !== 'jobs') return;
  const pods = listKeptPods(
    client,
    session.namespace,
    plural === 'pods' ? { name } : { owner: { kind, name } },
  );
  const { exit, unread } = await readDeletedExit(client, session.namespace, pods);
  for (const line of [...(exit ? exitLines(exit) : []), ...(unread ? [unread] : [])])
    session.io.stdout.write(`${oneLine(line)}\n`);
}

/** Undefined for a user who may not list nodes. */
function placementOf(client: Client, path: string): Promise<PlacementReport | undefined> {
  return client.why(path).catch((error) => (hasCode(error, 'FORBIDDEN') ? undefined : Promise.reject(error)));
}

/** Empty if Events are not served, or if the user may not list them. */
function eventsAbout(client: Client, { kind, metadata }: KubeObject): Promise<readonly Event[]> {
  const fieldSelector = `involvedObject.kind=${kind}`;
  return client.list('events', { namespace: metadata.namespace || 'default', fieldSelector }).then(
    ({ items }) => items as Event[],
    (error) => (hasCode(error, 'FORBIDDEN', 'UNSUPPORTED') ? [] : Promise.reject(error)),
  );
}

/** Undefined unless the object is a Service whose address has moved. */
function movesOf(object: KubeObject, events: readonly Event[]): ShownMove[] | undefined {
  if (object.kind !== 'Service' || object.apiVersion !== 'v1') return undefined;
  const service = object as Service;
  return findCondition(service.status?.conditions, ADDRESS_MOVED) && addressMovesOf(service, events);
}

function formatMoves(moves: readonly ShownMove[] = []): string {
  const lines = moves.map(
    ({ at, count, message }) => `${at}: ${message}${count > 1 ? ` (${count} times)` : ''}`,
  );
  return lines.map((line) => `${oneLine(line)}\n`).join('');
}

/** One line for each object of the chain, indented below the one that it explains. */
function formatCauses(causes: readonly Cause[]): string {
  const lines = causes.map((cause, depth) => '  '.repeat(depth) + oneLine(formatCause(cause)));
  const { kind, path } = causes.at(-1) ?? {};
  if (path) lines.push(oneLine(`See ${path} of the ${kind}.`));
  return lines.map((line) => `${line}\n`).join('');
}

/** The lines about other actors are indented. */
function formatWaits({ kind, metadata }: KubeObject, waits: readonly ActorFinding[]): string {
  const isOwn = (wait: ActorFinding) =>
    wait.kind === kind &&
    wait.name === metadata.name &&
    (wait.namespace ?? '') === (metadata.namespace ?? '');
  return waits.map((wait) => `${isOwn(wait) ? '' : '  '}${oneLine(formatCause(wait))}\n`).join('');
}

/**
 * Formats the pod's state, the scheduling decision, and one row per node. In the report, `decided` is the recorded
 * decision, `refused` is why it filtered out other nodes, and `answered` is a node's response to the last reservation
 * request.
 */
export function formatPlacementReport(report: PlacementReport): string {
  const { metadata, phase, nodeName, nominatedNodeName, message, decided, nodes } = report;
  const name = `${metadata.namespace}/${metadata.name}`;
  const lines = [`Pod ${name} is ${phase}${nodeName ? ` on ${nodeName}` : ''}.`];
  if (nominatedNodeName) lines.push(`Nominated node: ${nominatedNodeName}`);
  if (decided) lines.push(...decisionLines(decided));
  lines.push(`${decided ? 'Now' : 'Placement'}: ${message}`, '');
  const rows = nodes.map((node) => [node.name, node.fits ? 'yes' : 'no', scoreOf(node), reasonText(node)]);
  return `${lines.map(oneLine).join('\n')}\n${alignRows([['NODE', 'FITS', 'SCORE', 'WHY'], ...rows])}`;
}

function decisionLines({
  at,
  nodes,
  fit,
  scores,
  refused,
}: NonNullable<PlacementReport['decided']>): string[] {
  const best = Object.entries(scores).map(([node, score]) => `${node} ${score}`);
  const lines = [
    `Scheduled at ${at}: ${fit} of ${nodes} nodes were feasible, top scores ${best.join(', ') || '-'}`,
  ];
  if (refused) lines.push(`Other nodes: ${refused}`);
  return lines;
}

function scoreOf({ score }: NodeVerdict): string {
  return score === undefined ? '-' : String(score);
}

function reasonText({ fits, reasons, scores = {}, answered, victims }: NodeVerdict): string {
  if (!fits)
    return reasons.join(', ') + (victims ? `; would fit after preempting ${victims.join(', ')}` : '');
  const parts = Object.entries(scores).map(([name, score]) => `${name}=${score}`);
  return [...parts, ...(answered ? [`answered: ${answered.join(', ')}`] : [])].join(' ');
}

// Generates the reference of options. Names and values come from each function's table, and meanings from the comments
// of the interfaces that the table is typed with.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { RETRY_OPTIONS } from '../../actors/machines/invocations/retry.ts';
import { ASK_INPUT } from '../../actors/machines/outbox/ask-actor.ts';
import { PUBLISH_OPTIONS } from '../../actors/machines/outbox/targets.ts';
import { RENAME_INVOKES_OPTIONS } from '../../actors/machines/upgrades/rename-invokes.ts';
import { RENAME_STATES_OPTIONS } from '../../actors/machines/upgrades/rename-states.ts';
import { KIND_OPTIONS } from '../../actors/resources/index.ts';
import { REMOTE_ACTOR_OPTIONS, REMOTE_LOG_OPTIONS } from '../../browser/options.ts';
import { ACTOR_SELECTOR, BULK_OPTIONS } from '../../client/actor-set.ts';
import { FAILURES_OPTIONS } from '../../client/failures.ts';
import { UNTIL_OPTIONS } from '../../client/object-ref.ts';
import { CLIENT_OPTIONS } from '../../client/options.ts';
import { ALWAYS_OPTIONS, EVENTUALLY_OPTIONS } from '../../lab/engine/user-invariants.ts';
import { APP_OPTIONS, EXPLORE_OPTIONS } from '../../lab/explore/options.ts';
import {
  LAB_CHECK_OPTIONS,
  LAB_FORWARD_OPTIONS,
  LAB_OPTIONS,
  LAB_REPEATED_CHECK_OPTIONS,
  WRITES_OPTIONS,
} from '../../lab/machines/testing/options.ts';
import { NATS_TEST_OPTIONS } from '../../lab/nats/options.ts';
import { OPERATOR_OPTIONS } from '../../lab/operator/options.ts';
import { SCENARIO_OPTIONS } from '../../lab/scenarios/parse.ts';
import { REPLAY_OPTIONS } from '../../lab/sim/replay.ts';
import { SEED_OPTIONS } from '../../lab/sim/run.ts';
import { SIMULATE_OPTIONS } from '../../lab/sim/simulate.ts';
import { CALL_OPTIONS, SEND_OPTIONS } from '../../library/actors/handlers/context.ts';
import { HANDLERS_OPTIONS } from '../../library/actors/handlers/options.ts';
import { UPGRADE_STATE_OPTIONS } from '../../library/actors/handlers/upgrade-state.ts';
import { CONNECT_APP_OPTIONS, SERVE_OPTIONS } from '../../library/actors/options.ts';
import * as blocks from '../../library/building-blocks.ts';
import { CLUSTER_OPTIONS } from '../../library/cluster-options.ts';
import { CONNECT_OPTIONS, HOST_KINDS_OPTIONS } from '../../library/connect.ts';
import { DASHBOARD_OPTIONS } from '../../library/dashboard-client.ts';
import { ACTOR_OPTIONS, SCHEMA_KIND_OPTIONS } from '../../library/definitions.ts';
import { handlerOptions } from '../../library/http/options.ts';
import { NATS_TARGET } from '../../library/nats-target.ts';
import { PROJECTION_OPTIONS } from '../../library/projection/types.ts';
import { checkedLater, fields, type Rule } from '../../schemas/options.ts';

const INTRODUCTION = `# Options

This page lists the options of each function, with their defaults. An option whose name ends in \`Ms\` takes milliseconds. A
*host* is a process that runs actors, so what is said of hosts in \`limits\` also holds for the replicas of \`serve\`. The
[glossary](glossary.md) defines the other terms. The client's verbs, such as \`list\`, take the options of the [NATS
API](subjects.md).

An invalid or unknown option fails with an error that names it. The code is \`INVALID\` in the definition of a kind, and
\`BAD_REQUEST\` elsewhere.

An option that is \`undefined\` counts as absent, unless it chooses a store or a cluster. These must have a value if
they are present, so that an unset environment variable never selects the default: \`nats\`, \`directory\`, \`cluster\`,
\`runtime\`, \`servers\`, \`context\`, \`contextFile\`, \`connection\`, \`jsDomain\` and \`jsApiPrefix\`.
`;

interface Section {
  readonly title: string;
  readonly table: Rule;
  /** Interfaces, each as `FILE NAME`, or as `FILE NAME OPTION` for the fields of that option. */
  readonly types: readonly string[];
  /** An earlier section whose rows are not repeated. */
  readonly base?: string;
}

const KIND = [
  'actors/resources/kinds/user-options.ts UserKindOptions',
  'actors/machines/definition/invocation-limits.ts InvocationOptions',
  'actors/machines/definition/lifecycle-options.ts LifecycleOptions',
  'actors/resources/kinds/request-ids.ts RequestIdOptions requestIds',
  'actors/machines/definition/subscription.ts StreamSubscription subscribes[]',
  'actors/resources/kinds/user-admission.ts UserAdmission admission',
  'actors/runtime/limits.ts ActorLimits limits',
];
const DEFINITION = [
  'actors/resources/definition/definition.ts ResourceFields',
  'actors/machines/definition/definition.ts ControllerDefinition',
  'actors/machines/definition/definition.ts CommonDefinition',
  'actors/runtime/store/record/versions.ts RecordCodec',
];
const TARGET = ['library/nats-target.ts NatsTarget', 'messaging/nats/settings.ts NatsSettings'];
const CODE = ['lab/sim/user-code.ts RunCode', 'lab/sim/user-code.ts UserCode'];
const SEED = ['lab/sim/run.ts SeedOptions', ...CODE];
const AGENT = 'actors/node/agent/agent-options.ts AgentOptions';
const remote = (options: Record<string, string>) =>
  fields(Object.fromEntries(Object.entries(options).map(([name, value]) => [name, checkedLater(value)])));

const SECTIONS: readonly Section[] = [
  { title: 'defineKind', table: KIND_OPTIONS, types: KIND },
  {
    title: 'defineHandlers',
    table: HANDLERS_OPTIONS,
    types: [
      'library/actors/handlers/options.ts HandlersOptions',
      'library/actors/handlers/options.ts CommonOptions',
      ...KIND,
    ],
  },
  {
    title: 'call in a handler',
    table: CALL_OPTIONS,
    types: ['library/actors/handlers/types.ts ScopeCallOptions'],
  },
  {
    title: 'send in a handler',
    table: SEND_OPTIONS,
    types: ['library/actors/handlers/types.ts ScopeSendOptions'],
  },
  { title: 'withRetry', table: RETRY_OPTIONS, types: ['actors/machines/invocations/retry.ts RetryPolicy'] },
  { title: 'askActor', table: ASK_INPUT, types: ['actors/machines/outbox/ask-actor.ts AskInput'] },
  { title: 'publish', table: PUBLISH_OPTIONS, types: ['actors/runtime/store/record/record.ts Publication'] },
  {
    title: 'renameStates',
    table: RENAME_STATES_OPTIONS,
    types: ['actors/machines/upgrades/rename-states.ts Renaming'],
  },
  {
    title: 'renameInvokes',
    table: RENAME_INVOKES_OPTIONS,
    types: ['actors/machines/upgrades/rename-invokes.ts RenameInvokesOptions'],
  },
  {
    title: 'renameTimers',
    table: RENAME_INVOKES_OPTIONS,
    types: ['actors/machines/upgrades/rename-invokes.ts RenameInvokesOptions'],
  },
  {
    title: 'upgradeState',
    table: UPGRADE_STATE_OPTIONS,
    types: ['library/actors/handlers/upgrade-state.ts StateUpgrade'],
  },
  {
    title: 'serve',
    table: SERVE_OPTIONS,
    types: [
      'library/actors/options.ts ServeOptions',
      'actors/runtime/limits.ts RuntimeLimits limits',
      'actors/resources/limits.ts KernelLimits limits',
    ],
  },
  {
    title: 'connectApp',
    table: CONNECT_APP_OPTIONS,
    types: ['library/actors/options.ts ConnectAppOptions', 'library/actors/options.ts ServeOptions'],
  },
  { title: 'app.actors', table: ACTOR_SELECTOR, types: ['client/actor-set.ts ActorSelector'] },
  {
    title: 'A bulk operation',
    table: BULK_OPTIONS,
    types: ['client/actor-set.ts BulkOptions', 'client/bulk-operations.ts FollowOptions'],
  },
  {
    title: 'app.handler',
    table: handlerOptions([]),
    types: ['library/http/options.ts HandlerOptions', 'library/http/options.ts HandlerLimits limits'],
  },
  {
    title: 'app.project',
    table: PROJECTION_OPTIONS,
    types: ['library/projection/types.ts ProjectionOptions'],
  },
  { title: 'failures', table: FAILURES_OPTIONS, types: ['client/failures.ts FailuresOptions'] },
  {
    title: 'dashboard',
    table: DASHBOARD_OPTIONS,
    types: ['dashboard/server/cluster-source.ts DashboardOptions'],
  },
  { title: 'until, untilGone, untilComplete', table: UNTIL_OPTIONS, types: ['client/types.ts UntilOptions'] },
  {
    title: 'remoteActor',
    table: remote(REMOTE_ACTOR_OPTIONS),
    types: ['browser/options.ts RemoteActorOptions'],
  },
  {
    title: 'remoteLog',
    table: remote(REMOTE_LOG_OPTIONS),
    types: ['browser/options.ts RemoteLogOptions', 'browser/options.ts RemoteActorOptions'],
  },
  {
    title: 'startCluster',
    table: CLUSTER_OPTIONS,
    types: [
      'library/cluster-options.ts ClusterOptions',
      'daemon/node/settings/node-settings.ts NodeSettings nodeSettings',
      'daemon/audit/options.ts AuditOptions audit',
      'actors/runtime/limits.ts RuntimeLimits limits',
      'actors/resources/limits.ts KernelLimits limits',
    ],
  },
  { title: 'nats', table: NATS_TARGET, types: TARGET },
  { title: 'connect', table: CONNECT_OPTIONS, types: ['library/connect.ts ConnectOptions'], base: 'nats' },
  {
    title: 'hostKinds',
    table: HOST_KINDS_OPTIONS,
    types: ['library/connect.ts HostKindsOptions', 'library/actors/options.ts ServeOptions'],
    base: 'connect',
  },
  {
    title: 'simulate',
    table: SIMULATE_OPTIONS,
    types: ['lab/sim/simulate.ts SimulateOptions', 'lab/reports/verdict.ts VerdictOptions', ...CODE],
  },
  { title: 'runSeed, checkDeterminism', table: SEED_OPTIONS, types: SEED },
  { title: 'replay, shrink', table: REPLAY_OPTIONS, types: SEED },
  {
    title: 'parseScenario, defaultScenario',
    table: SCENARIO_OPTIONS,
    types: ['lab/scenarios/parse.ts ScenarioOptions'],
  },
  { title: 'always', table: ALWAYS_OPTIONS, types: ['lab/engine/user-invariants.ts AlwaysOptions'] },
  {
    title: 'eventually',
    table: EVENTUALLY_OPTIONS,
    types: ['lab/engine/user-invariants.ts EventuallyOptions'],
  },
  { title: 'explore', table: APP_OPTIONS, types: ['lab/explore/options.ts ExploredApp'] },
  {
    title: 'explore options',
    table: EXPLORE_OPTIONS,
    types: ['lab/explore/options.ts ExploreOptions', 'lab/reports/verdict.ts VerdictOptions'],
  },
  {
    title: 'testNats',
    table: NATS_TEST_OPTIONS,
    types: [
      'NatsTestOptions',
      'NatsTestConfig',
      'NatsTestBucket buckets[]',
      'NatsTestMessage messages[]',
      'NatsTestResponder responders[]',
      'NatsTestRoute http[]',
    ].map((name) => `lab/nats/options.ts ${name}`),
  },
  { title: 'testOperator', table: OPERATOR_OPTIONS, types: ['lab/operator/options.ts OperatorTestOptions'] },
  {
    title: 'startLab',
    table: LAB_OPTIONS,
    types: ['lab/machines/testing/types.ts LabOptions', 'lab/reports/verdict.ts VerdictOptions'],
  },
  {
    title: 'lab.forward',
    table: LAB_FORWARD_OPTIONS,
    types: ['lab/machines/testing/types.ts LabForwardOptions'],
  },
  { title: 'lab.check', table: LAB_CHECK_OPTIONS, types: ['lab/machines/testing/types.ts LabCheckOptions'] },
  {
    title: 'lab.keepChecking',
    table: LAB_REPEATED_CHECK_OPTIONS,
    types: ['lab/machines/testing/types.ts LabRepeatedCheckOptions'],
  },
  { title: 'lab.writes', table: WRITES_OPTIONS, types: ['lab/machines/testing/types.ts LoadOptions'] },
  { title: 'defineActor', table: ACTOR_OPTIONS, types: DEFINITION },
  {
    title: 'defineKind({ schema })',
    table: SCHEMA_KIND_OPTIONS,
    types: ['actors/resources/kinds/define-kind.ts KindOptions', ...DEFINITION],
  },
  { title: 'Client', table: CLIENT_OPTIONS, types: ['client/types.ts ClientOptions'] },
  {
    title: 'startHost',
    table: blocks.HOST_OPTIONS,
    types: ['actors/host.ts StartHostOptions', 'actors/resources/host-options.ts HostOptions'],
  },
  { title: 'startAgent', table: blocks.AGENT_OPTIONS, types: [AGENT] },
  {
    title: 'startSimulatedNode, simulatedDrivers',
    table: blocks.SIMULATED_NODE_OPTIONS,
    types: ['library/simulated-node.ts SimulatedNodeOptions', AGENT],
  },
  {
    title: 'connectNats',
    table: blocks.NATS_OPTIONS,
    types: ['messaging/nats/options.ts NatsOptions', ...TARGET],
  },
  {
    title: 'memoryNetwork',
    table: blocks.NETWORK_OPTIONS,
    types: ['messaging/memory/network.ts MemoryNetworkOptions'],
  },
  {
    title: 'startNatsServer',
    table: blocks.SERVER_OPTIONS,
    types: ['daemon/nats-server/nats-server.ts NatsServerOptions'],
  },
  {
    title: 'systemClock',
    table: blocks.CLOCK_OPTIONS,
    types: ['messaging/system/clock.ts SystemClockOptions'],
  },
];

/** For the options that mean the same in every building block. */
const COMMON = {
  world:
    'All contact with the outside goes through these ports: `bus`, `store`, `clock`, `random` and `trace`.',
  cluster: "The cluster's buckets and subjects have this name.",
  clock: 'All times and timers come from this clock, so that a test can control them.',
  random: 'All random values come from this source, so that a test can repeat them.',
  trace: 'Receives the log.',
  machine: 'Each actor of the kind runs this xstate machine.',
  schema: "This gives the kind's names, and the codec of its objects.",
  limits: 'These replace the default limits. One that you omit keeps its default.',
};

/** The members with a comment, as pairs of path and text. */
function commentsOf(type: string): [string, string][] {
  const [file, name, option] = type.split(' ');
  const source = readFileSync(join(import.meta.dirname, '../..', file!), 'utf8');
  const body = new RegExp(`interface ${name}\\b.*?\\n}`, 's').exec(source)?.[0];
  if (!body) throw new Error(`${file} has no interface ${name}`);
  const members = body.matchAll(
    /^ {2}\/\*\*((?:(?!\*\/).)*)\*\/\n(?: *\/\/[^\n]*\n)* *(?:readonly )?(\w+)/gms,
  );
  return [...members].map(([, text, member]) => [
    option ? `${option}.${member}` : member!,
    text!.replace(/\n *\*?/g, '').trim(),
  ]);
}

const listed = (rule: Rule) => Object.entries(rule.fields ?? {}).filter(([, { isHidden }]) => !isHidden);

function rowsOf(path: string, rule: Rule, comments: ReadonlyMap<string, string>): string[] {
  if (!rule.expected) throw new Error(`the rule of the option ${path} has no description`);
  if (!comments.has(path)) throw new Error(`the option ${path} has no comment in its interface`);
  if (!rule.isRequired && !/default|required/i.test(comments.get(path)!))
    throw new Error(`the comment of the option ${path} must state its default, or when it is required`);
  const prefix = `${path}${rule.itemPath ?? ''}.`;
  const hasRows = [...comments.keys()].some((key) => key.startsWith(prefix));
  const names = hasRows
    ? ''
    : listed(rule)
        .map(([name]) => `\`${name}\``)
        .join(', ');
  const value = `${rule.isRequired ? 'Required: ' : ''}${rule.expected}${names && `${rule.itemPath ? ' of items' : ''} with ${names}`}`;
  const cells = [`\`${path}\``, value[0]!.toUpperCase() + value.slice(1), comments.get(path)!];
  return [
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`,
    ...(hasRows ? listed(rule).flatMap(([name, one]) => rowsOf(prefix + name, one, comments)) : []),
  ];
}

function sectionOf({ title, table, types, base }: Section): string {
  const comments = new Map([...Object.entries(COMMON), ...types.toReversed().flatMap(commentsOf)]);
  const inherited = SECTIONS.find((one) => one.title === base)?.table.fields ?? {};
  const own = listed(table).filter(([name, rule]) => inherited[name] !== rule);
  return [
    `## ${title.replace(/\w[^,]*/g, '`$&`')}\n`,
    ...(base ? [`It also takes the options of [\`${base}\`](#${base.toLowerCase()}) directly.\n`] : []),
    '| Option | Value | Meaning |\n| --- | --- | --- |',
    ...own.flatMap(([name, rule]) => rowsOf(name, rule, comments)),
    '',
  ].join('\n');
}

export const optionsReference = (): string => [INTRODUCTION, ...SECTIONS.map(sectionOf)].join('\n');

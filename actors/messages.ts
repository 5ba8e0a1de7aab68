// Every message of Troupe in one table: subject, body, answer, who says it and why. The reference
// documentation is made from it, and a spec compares the two; nothing at run time depends on it.
import type * as t from 'io-ts';
import { NodeUse } from '../schemas/usage.ts';
import { NamespaceEmpty } from './cluster/namespace.ts';
import { BudgetClaim, BudgetCounted, ClaimAnswer } from './disruption/events.ts';
import {
  CidrClaimed,
  NodeClaim,
  NodeClaimAnswer,
  NodeDescribed,
  NodeEvict,
  NodeHeard,
  NodeSilent,
  NodeSpare,
} from './node/events.ts';
import {
  Accepted,
  AttachRequest,
  ExecRequest,
  LogsRequest,
  NodeReported,
  Offer,
  OfferAnswer,
  PortForwardRequest,
  Pulling,
  ReportAnswer,
  Run,
  Stop,
} from './node/protocol.ts';
import {
  NodeState,
  PodEvict,
  PodGaveWay,
  PodGone,
  PodGranted,
  PodPlace,
  PodRefused,
  PodUnplaced,
} from './pod/events.ts';
import { Balanced } from './service/balancer/balanced.ts';
import { ServiceBalanced } from './service/events.ts';
import {
  SNAPSHOT_MAIL_MESSAGES,
  STORAGE_FACTS,
  STORAGE_MAIL_MESSAGES,
  STORAGE_NODE_MESSAGES,
} from './volume/messages.ts';
import { CronSeen, CronUnmade } from './workload/cron/events.ts';
import { DeploymentCollided, DeploymentSeen } from './workload/deployment/events.ts';
import { JobSeen, JobUnmade } from './workload/job/events.ts';
import { SetCounted, SetOrdered, SetUnmade } from './workload/set/events.ts';
import { PodsSeen, PodsUnmade } from './workload/upkeep/events.ts';

export interface MessageRow {
  readonly subject: string;
  readonly from: string;
  readonly about: string;
  readonly body?: t.Any | string;
  readonly answer?: t.Any | string;
}

const OBJECT = 'the object';

/** Verbs of the public door. Options go in the header `Troupe-Options`, a JSON object. */
export const API_MESSAGES: readonly MessageRow[] = [
  row('create', 'Makes an object. `fieldValidation`, `dryRun`.', 'the object', OBJECT),
  row(
    'apply',
    'Makes it, or merges what is given into it, three ways. `serverSide` with a `fieldManager`: as one of several ' +
      'who own fields; `force` takes over those of others.',
    'the object',
    OBJECT,
  ),
  row('replace', 'Puts another in its place; a `resourceVersion` is compared.', 'the object', OBJECT),
  row(
    'patch',
    'Changes it by an RFC 7386 merge patch. `resourceVersion`, `subresource: status`.',
    'the patch',
    OBJECT,
  ),
  row(
    'delete',
    'Deletes it. `dryRun`, `gracePeriodSeconds`, `preconditions`, `propagationPolicy`.',
    'DeleteOptions or nothing',
    OBJECT,
  ),
  row('get', 'Reads it from the leader; with `resourceVersion`, as it was then.', 'nothing', OBJECT),
  row(
    'list',
    'All of a namespace (`_`: all). `labelSelector`, `fieldSelector`, `limit`, `continue`, `resourceVersion`.',
    'nothing',
    'a List',
  ),
  row(
    'watch',
    'A stream of ADDED, MODIFIED, DELETED and BOOKMARK events.',
    'nothing',
    'a stream of watch events',
  ),
  row(
    'logs',
    "A stream of a pod's log, from the node that runs it.",
    'LogsRequest without uid',
    'a [stream](#streams): down `log`',
  ),
  row(
    'exec',
    'Runs a command in a container of a pod; it ends with the stream. The result is `{"exitCode":0}`.',
    'ExecRequest without uid',
    'a [stream](#streams): up `stdin`, `resize`; down `stdout`, `stderr`',
  ),
  row(
    'attach',
    'Joins the streams of a running container.',
    'AttachRequest without uid',
    'a [stream](#streams): up `stdin`, `resize`; down `stdout`, `stderr`',
  ),
  row(
    'portforward',
    'One connection to a port of a pod.',
    'PortForwardRequest without uid',
    'a [stream](#streams): `data` up and down',
  ),
  row(
    'evict',
    "Asks a pod to leave; refused when it would violate the pod's disruption budget.",
    'an Eviction of policy/v1, or nothing',
    'a Status',
  ),
  row(
    'scale',
    'Of what has replicas: how many there are to be. A `resourceVersion` in it is compared.',
    'a Scale of autoscaling/v1, or nothing to read it',
    'a Scale',
  ),
  row(
    'why',
    'Of a pod: what each node says to it now and how good it would be, and what was decided when it was bound.',
    'nothing',
    'a PlacementReport',
  ),
  row('measure', 'Of a claim: how much its volume holds now.', 'nothing', 'a MeasureAnswer'),
  row(
    'usage',
    'What pods (`_`: those of a list) or nodes use. `labelSelector`. Silent nodes are warnings.',
    'nothing',
    'a PodMetricsList or NodeMetricsList',
  ),
];

function row(verb: string, about: string, body: string, answer: string): MessageRow {
  return {
    subject: `troupe.<cluster>.api.${verb}.<plural>.<namespace>.<name>`,
    from: 'anyone',
    about,
    body,
    answer,
  };
}

const toNode = (verb: string) => `troupe.<cluster>.node.<node>.${verb}`;

/** What actors say to a node's agent. */
export const NODE_MESSAGES: readonly MessageRow[] = [
  {
    subject: toNode('offer'),
    from: 'Pod',
    about: 'May this pod come to you?',
    body: Offer,
    answer: OfferAnswer,
  },
  { subject: toNode('run'), from: 'Pod', about: 'It is bound to you: run it.', body: Run, answer: Accepted },
  { subject: toNode('stop'), from: 'Pod', about: 'End it.', body: Stop, answer: Accepted },
  {
    subject: toNode('usage'),
    from: 'door',
    about: 'What it and its containers use.',
    body: 'nothing',
    answer: NodeUse,
  },
  {
    subject: toNode('logs'),
    from: 'door',
    about: 'Stream its log.',
    body: LogsRequest,
    answer: 'a [stream](#streams)',
  },
  {
    subject: toNode('exec'),
    from: 'door',
    about: 'Run a command in it.',
    body: ExecRequest,
    answer: 'a [stream](#streams)',
  },
  {
    subject: toNode('attach'),
    from: 'door',
    about: 'Join its streams.',
    body: AttachRequest,
    answer: 'a [stream](#streams)',
  },
  {
    subject: toNode('portforward'),
    from: 'door',
    about: 'Connect to its port.',
    body: PortForwardRequest,
    answer: 'a [stream](#streams)',
  },
  ...STORAGE_NODE_MESSAGES,
];

const toPod = 'troupe.<cluster>.mail.<shard>.pods.<namespace>.<name>';
const toNamespace = 'troupe.<cluster>.mail.<shard>.namespaces._.<name>';
const toBudget = 'troupe.<cluster>.mail.<shard>.poddisruptionbudgets.<namespace>.<name>';
const toService = 'troupe.<cluster>.mail.<shard>.services.<namespace>.<name>';
const toDeployment = 'troupe.<cluster>.mail.<shard>.deployments.<namespace>.<name>';
const toSet = 'troupe.<cluster>.mail.<shard>.replicasets.<namespace>.<name>';
const toDaemonSet = 'troupe.<cluster>.mail.<shard>.daemonsets.<namespace>.<name>';
const toJob = 'troupe.<cluster>.mail.<shard>.jobs.<namespace>.<name>';
const toStatefulSet = 'troupe.<cluster>.mail.<shard>.statefulsets.<namespace>.<name>';
const toCronJob = 'troupe.<cluster>.mail.<shard>.cronjobs.<namespace>.<name>';
const toNodeActor = 'troupe.<cluster>.mail.<shard>.nodes._.<name>';
const itself = 'itself';

/** What the mailboxes of actors take, beside the API's verbs as `object.<verb>`. */
export const MAIL_MESSAGES: readonly MessageRow[] = [
  {
    subject: 'troupe.<cluster>.from.<node>.mail.<shard>.pods.<namespace>.<name>',
    from: 'agent',
    about: 'What the node observes.',
    body: NodeReported,
    answer: ReportAnswer,
  },
  { subject: toPod, from: itself, about: 'A node has promised to take it.', body: PodGranted },
  { subject: toPod, from: itself, about: 'No node takes it now.', body: PodUnplaced },
  { subject: toPod, from: 'host', about: 'A change may help it: look for a node again.', body: PodPlace },
  { subject: toPod, from: itself, about: 'Its node refuses the order.', body: PodRefused },
  {
    subject: toPod,
    from: itself,
    about: 'Another pod was bound first, and both cannot stay.',
    body: PodGaveWay,
  },
  { subject: toPod, from: itself, about: 'Its node has nothing of it.', body: PodGone },
  { subject: toNamespace, from: itself, about: 'Nothing is in it any more.', body: NamespaceEmpty },
  {
    subject: 'troupe.<cluster>.from.<node>.mail.<shard>.nodes._.<node>',
    from: 'agent',
    about: 'What the machine is.',
    body: NodeDescribed,
  },
  {
    subject: 'troupe.<cluster>.from.<node>.mail.<shard>.nodes._.<node>',
    from: 'agent',
    about: 'A machine asks to be this node.',
    body: NodeClaim,
    answer: NodeClaimAnswer,
  },
  { subject: toNodeActor, from: itself, about: 'A range of pod addresses is its own.', body: CidrClaimed },
  { subject: toNodeActor, from: 'host', about: 'Its heartbeat has stopped.', body: NodeSilent },
  { subject: toNodeActor, from: 'host', about: 'Its heartbeat is heard again.', body: NodeHeard },
  {
    subject: toNodeActor,
    from: 'host',
    about: 'Its pods may be driven away: the brake is off.',
    body: NodeEvict,
  },
  { subject: toNodeActor, from: 'host', about: 'They stay: all nodes are unhealthy.', body: NodeSpare },
  { subject: toPod, from: 'host', about: 'How its node is, when that is unusual or was.', body: NodeState },
  { subject: toBudget, from: 'host', about: 'The pods that it selects.', body: BudgetCounted },
  {
    subject: toBudget,
    from: 'door',
    about: 'A pod is asked to leave: may it?',
    body: BudgetClaim,
    answer: ClaimAnswer,
  },
  { subject: toPod, from: 'door', about: 'Leave: its eviction is granted.', body: PodEvict },
  { subject: toService, from: 'host', about: 'What its load balancer has for it.', body: ServiceBalanced },
  { subject: toSet, from: 'host', about: 'The pods that it has.', body: SetCounted },
  { subject: toSet, from: itself, about: 'Pods that it asked for are not to be.', body: SetUnmade },
  { subject: toSet, from: 'Deployment', about: 'Have so many pods.', body: SetOrdered },
  { subject: toDeployment, from: 'host', about: 'The ReplicaSets that it has.', body: DeploymentSeen },
  {
    subject: toDeployment,
    from: itself,
    about: "The name of its next ReplicaSet is somebody else's.",
    body: DeploymentCollided,
  },
  { subject: toDaemonSet, from: 'host', about: 'The nodes, and the pods that it has.', body: PodsSeen },
  { subject: toDaemonSet, from: itself, about: 'Pods that it asked for are not to be.', body: PodsUnmade },
  { subject: toJob, from: 'host', about: 'The pods that it has not done with.', body: JobSeen },
  { subject: toJob, from: itself, about: 'Pods that it asked for are not to be.', body: JobUnmade },
  { subject: toStatefulSet, from: 'host', about: 'The pods that it has.', body: PodsSeen },
  { subject: toStatefulSet, from: itself, about: 'Pods that it asked for are not to be.', body: PodsUnmade },
  { subject: toCronJob, from: 'host', about: 'The Jobs that it has.', body: CronSeen },
  { subject: toCronJob, from: itself, about: 'The Job that it asked for is not to be.', body: CronUnmade },
  ...STORAGE_MAIL_MESSAGES,
  ...SNAPSHOT_MAIL_MESSAGES,
];

const POD_FACT = 'troupe.<cluster>.fact.pods.<namespace>.<name>';
const NODE_FACT = 'troupe.<cluster>.fact.nodes._.<name>';
const SERVICE_FACT = 'troupe.<cluster>.fact.services.<namespace>.<name>';
const ANY_FACT = 'troupe.<cluster>.fact.<plural>.<namespace>.<name>';

/** The news: facts, each a CloudEvent. `body` is its `data`. */
export const FACT_MESSAGES: readonly MessageRow[] = [
  fact(`${ANY_FACT}.created`, OBJECT, 'It exists.'),
  fact(`${ANY_FACT}.changed`, OBJECT, 'A request has changed it.'),
  fact(`${ANY_FACT}.deleting`, OBJECT, 'It is asked to end.'),
  fact(`${ANY_FACT}.deleted`, OBJECT, 'It is no more.'),
  fact(`${ANY_FACT}.quarantined`, OBJECT, 'It is held after repeated failures.', '`event`, `message`'),
  fact(`${POD_FACT}.scheduled`, 'Pod', 'A node takes it.', '`node`'),
  fact(`${POD_FACT}.unschedulable`, 'Pod', 'No node takes it now.', '`message`'),
  fact(`${POD_FACT}.unscheduled`, 'Pod', 'It leaves its node again: another was first.', '`node`, `message`'),
  fact(`${POD_FACT}.pulling`, 'agent', 'An image it waits for: the first, the last, one a second.', Pulling),
  fact(`${POD_FACT}.started`, 'Pod', 'Its containers run.', '`node`'),
  fact(`${POD_FACT}.ready`, 'Pod', 'It may serve.', '`node`'),
  fact(`${POD_FACT}.unready`, 'Pod', 'It may not serve any more.', '`node`'),
  fact(`${POD_FACT}.backedoff`, 'Pod', 'A container or image of it is tried again later.', '`node`'),
  fact(`${POD_FACT}.completed`, 'Pod', 'All its containers have ended well.', '`node`'),
  fact(`${POD_FACT}.failed`, 'Pod', 'It has ended, and not well.', '`node`'),
  fact(`${POD_FACT}.evicted`, 'Pod', 'It is made to leave its node.', '`reason`'),
  fact(`${NODE_FACT}.ready`, 'Node', 'It is described, has its addresses, and is heard.'),
  fact(`${NODE_FACT}.silent`, 'Node', 'Its heartbeat has stopped.'),
  fact(`${SERVICE_FACT}.balanced`, 'Service', 'What its load balancer has for it is another.', Balanced),
  ...STORAGE_FACTS,
];

function fact(subject: string, from: string, about: string, body: t.Any | string = ''): MessageRow {
  return { subject, from, about, body };
}

// The table of all Troupe messages: subject, sender, purpose, body and reply. The reference documentation is generated
// from it, and a spec compares the two. It is not used at run time.

import { KeptLogsRequest, KeptPods, Namespaces } from '../schemas/protocols/kept-logs.ts';
import { LogFilesAnswer, LogFilesRequest } from '../schemas/protocols/log-files.ts';
import type { MessageRow } from '../schemas/protocols/message-row.ts';
import {
  Accepted,
  AttachRequest,
  ExecRequest,
  ImportRequest,
  LogsRequest,
  NodeReported,
  Offer,
  OfferAnswer,
  PortForwardRequest,
  ReportAnswer,
  Run,
  Stop,
  TokenKey,
} from '../schemas/protocols/node.ts';
import { NodeClaim, NodeClaimAnswer } from '../schemas/protocols/node-holder.ts';
import { ScrapeAccess } from '../schemas/protocols/scrape.ts';
import { RateReply, RateRequest } from '../schemas/service/request-rate.ts';
import { CountersRequest, NodeCounters, NodeUse, UsageRequest } from '../schemas/usage.ts';
import { NodeDescribed } from './node/events.ts';
import { DisruptionReply, DisruptionRequest } from './pod/disruption/events.ts';
import { PodEvict } from './pod/events.ts';
import { POLICY_MAIL_MESSAGES, POLICY_NODE_MESSAGES } from './service/network-policy/messages.ts';
import { SNAPSHOT_MAIL_MESSAGES, STORAGE_MAIL_MESSAGES, STORAGE_NODE_MESSAGES } from './volume/messages.ts';
import { WORKLOAD_MAIL_MESSAGES } from './workload/messages.ts';

const OBJECT = 'the object';

/** The verbs of the NATS API. Options go in the header `Troupe-Options`, as a JSON object. */
export const API_MESSAGES: readonly MessageRow[] = [
  row('create', 'Creates an object. `fieldValidation`, `dryRun`.', 'the object', OBJECT),
  row(
    'apply',
    'Creates the object or updates it with a three-way merge. `serverSide` with a `fieldManager` ' +
      'uses server-side apply; `force` takes over conflicting fields.',
    'the object',
    OBJECT,
  ),
  row(
    'replace',
    'Replaces the object. A `resourceVersion` is a precondition, which some kinds require.',
    'the object',
    OBJECT,
  ),
  row(
    'patch',
    'Applies an RFC 7386 merge patch. `resourceVersion`, `subresource: status`.',
    'the patch',
    OBJECT,
  ),
  row(
    'delete',
    'Deletes the object. `dryRun`, `gracePeriodSeconds`, `preconditions`, `propagationPolicy`.',
    'DeleteOptions or nothing',
    OBJECT,
  ),
  row('send', 'Sends an event to the actor of a kind from `defineKind`.', 'the event', OBJECT),
  row(
    'ask',
    'As `send`, but 409 if the current state does not handle the event. With `until`, a state or a list of ' +
      'states, the `value` of the reply is a ticket for `wait`.',
    'the event',
    '`{ kind: "Reply", value }` if the event has a reply, and otherwise the object',
  ),
  row(
    'wait',
    'Waits up to 3 s for the state of a ticket. Repeat it while the reply has `Troupe-Result: pending`.',
    '`{ ticket, event }`',
    'as for `ask` without `until`',
  ),
  row(
    'readlog',
    "Reads a range of the actor's log.",
    '`{ after, before, limit, last, uid }`',
    '`{ uid, first, last, entries, droppedAfter, next }`',
  ),
  row(
    'followlog',
    'With `uid`, waits up to 3 s for a drop or an entry after `after`. Without it, waits as long for the ' +
      'actor, and replies with `Troupe-Result: pending` if that does not exist.',
    '`{ after, last, uid }`',
    'as for `readlog`',
  ),
  row(
    'pause',
    'Stops the steps of such an actor. Like the next four, it needs no replica.',
    'nothing',
    OBJECT,
  ),
  row('resume', 'Continues a paused actor.', 'nothing', OBJECT),
  row(
    'edit',
    "Changes the actor's stored state. `dryRun`.",
    '`{ state, context, revision }`',
    'an ActorState',
  ),
  row('forcedelete', 'Removes the actor without running its machine.', 'nothing', 'a Status'),
  row('erase', 'Removes the actor and all that the store holds of it. `dryRun`.', 'nothing', 'a Status'),
  row(
    'retry',
    "Continues the actor's failed work, and redelivers its dead letters in their order. `dryRun`.",
    'nothing, or the `continue` of the last reply',
    'a RepairResult',
  ),
  row('cancel', "Gives up the actor's failed or hanging work. `dryRun`.", 'nothing', 'a RepairResult'),
  row(
    'get',
    'Reads the object from the leader; with `asOf`, as it was at a revision or time.',
    'nothing',
    OBJECT,
  ),
  row(
    'history',
    'The retained changes of the object, with cause, state and diff. `since`.',
    'nothing',
    'a History',
  ),
  row(
    'inspect',
    "The actor's statechart, state, timers, waits, supervision and recent messages. Hosts record for two minutes.",
    'nothing, or the option `calls`',
    'an Inspection',
  ),
  row(
    'list',
    'Lists a namespace (`_`: all). `labelSelector`, `fieldSelector`, `limit`, `continue`, `resourceVersion`, `asOf`.',
    'nothing',
    'a List',
  ),
  row(
    'failures',
    "A page of the failed actors of a user's kind, or of `deadletters`, by cause. `cause`, `limit`, `continue`.",
    'nothing',
    'a FailureList',
  ),
  row(
    'watch',
    'A stream of ADDED, MODIFIED, DELETED and BOOKMARK events, for one name or all (`_`). With `facts`, it ' +
      "has the objects' [facts](facts.md#watching-facts) instead.",
    'nothing',
    'a stream of watch events',
  ),
  row(
    'logs',
    "A stream of a pod's log, from the node that runs it. `run` selects a run by its restart count. " +
      '`kept: { node, uid }` reads a deleted pod that `keptlogs` has listed.',
    '`{ container, follow, previous, timestamps, tailLines, sinceSeconds, sinceTime, limitBytes, run, kept }`',
    'a [stream](#streams): down `log`',
  ),
  row(
    'keptlogs',
    'The deleted pods of one name or all (`_`) whose [logs are kept](retention.md#logs-of-deleted-pods), ' +
      'at most 100. `unread` names the nodes that could not be asked.',
    'nothing, or `{ owner: { kind, name, uid } }`, where `uid` is optional',
    '`{ pods, omitted, unread }`',
  ),
  row(
    'exec',
    'Runs a command in a container; closing the stream terminates it. So does the node after the milliseconds in ' +
      'the header `Troupe-Command-Timeout`. The result is `{"exitCode":0}`.',
    '`{ command, container, stdin, tty }`, where `command` is an array',
    'a [stream](#streams): up `stdin`, `resize`; down `stdout`, `stderr`',
  ),
  row(
    'attach',
    'Attaches to a running container.',
    '`{ container, stdin, tty }`',
    'a [stream](#streams): up `stdin`, `resize`; down `stdout`, `stderr`',
  ),
  row(
    'portforward',
    "One connection to a port of a pod. With the header `Troupe-Dial: address`, it skips the pod's loopback. " +
      'With `Troupe-Object-Uid`, a pod with another UID is `NOT_FOUND`.',
    '`{ port }`',
    'a [stream](#streams): `data` up and down',
  ),
  row(
    'import',
    'Imports an uncompressed OCI or Docker archive on one of the `nodes`, or removes the imported images in ' +
      '`remove`. Only for administrators.',
    '`{ images, remove }`, with the full names of images',
    'a [stream](#streams): up `archive`',
  ),
  {
    ...row(
      'images',
      'The operations `import`, `remove` and `list` of `troupe image`, which a host of `troupe up` serves. ' +
        'The form of the bodies and reports is internal.',
      'the images or their names',
      'a [stream](#streams): up `blobs`; down `reports`',
    ),
    subject: 'troupe.<cluster>.api.images.<operation>._._',
  },
  row(
    'evict',
    'Evicts a pod, unless that would violate its disruption budget.',
    'an Eviction of policy/v1, or nothing',
    'a Status',
  ),
  row('redeliver', 'Sends a dead letter again, and deletes it.', 'nothing', 'a Status'),
  row('token', 'Issues a token for a ServiceAccount.', 'a TokenRequest, or nothing', 'a TokenRequest'),
  row(
    'scale',
    'Reads or sets the desired replicas of a workload. A `resourceVersion` is a precondition.',
    'a Scale of autoscaling/v1, or nothing to read it',
    'a Scale',
  ),
  row(
    'why',
    "Explains the scheduling of a pod: each node's current filter result and score, and the decision at binding.",
    'nothing',
    'a PlacementReport',
  ),
  row(
    'measure',
    "Reports the current usage of a claim's volume. With `volume`, it measures that retained volume.",
    'nothing, or `{ volume }`',
    'a MeasureAnswer',
  ),
  row(
    'usage',
    'Resource usage of pods (`_`: a list) or nodes. `labelSelector`; `traffic` for the NATS traffic of pods ' +
      'instead. Unresponsive nodes produce warnings.',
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

/** Requests to a node's agent. */
export const NODE_MESSAGES: readonly MessageRow[] = [
  {
    subject: toNode('offer'),
    from: 'Pod',
    about: 'Reserve room for the pod.',
    body: Offer,
    answer: OfferAnswer,
  },
  { subject: toNode('run'), from: 'Pod', about: 'Run a bound pod.', body: Run, answer: Accepted },
  { subject: toNode('stop'), from: 'Pod', about: 'Terminate the pod.', body: Stop, answer: Accepted },
  {
    subject: toNode('usage'),
    from: 'NATS API',
    about: "Report the pods' usage. For `traffic`, the reply has `at`, and `pods` with `uid` and `nats`.",
    body: UsageRequest,
    answer: NodeUse,
  },
  {
    subject: toNode('counters'),
    from: 'gateway',
    about: "Report the counters for kubelet's statistics.",
    body: CountersRequest,
    answer: NodeCounters,
  },
  {
    subject: 'troupe.<cluster>.from.<node>.access',
    from: 'agent',
    about: "Ask any host whether a token may read the node's metrics or statistics.",
    body: ScrapeAccess,
    answer: 'nothing',
  },
  {
    subject: toNode('requests'),
    from: 'autoscaler',
    about: "Report the rate of requests to a Service's subject.",
    body: RateRequest,
    answer: RateReply,
  },
  {
    subject: toNode('logfiles'),
    from: 'gateway',
    about: 'List or read the log files of containers.',
    body: LogFilesRequest,
    answer: LogFilesAnswer,
  },
  {
    subject: toNode('keptlogs'),
    from: 'NATS API',
    about: 'List the deleted pods whose logs the node keeps.',
    body: KeptLogsRequest,
    answer: KeptPods,
  },
  {
    subject: toNode('drained'),
    from: 'Namespace',
    about: 'Check the kept logs of this namespace, which is being deleted.',
    body: '`{ namespace }`',
  },
  {
    subject: 'troupe.<cluster>.from.<node>.cluster.deleted',
    from: 'agent',
    about: 'Ask any host which of these namespaces are deleted.',
    body: Namespaces,
    answer: Namespaces,
  },
  {
    subject: toNode('confirm'),
    from: 'host',
    about: 'Report every pod again, because the heartbeat counts more than the cluster has on this node.',
    body: 'nothing',
    answer: 'nothing',
  },
  {
    subject: toNode('tokens'),
    from: 'administrator',
    about: "Replace the pods' ServiceAccount tokens that another key signed.",
    body: TokenKey,
    answer: '`{ stale }`, their number',
  },
  {
    subject: toNode('metrics'),
    from: 'gateway',
    about: "Report the agent's metrics.",
    body: 'nothing',
    answer: 'the Prometheus text format',
  },
  {
    subject: toNode('logs'),
    from: 'NATS API',
    about: 'Stream its log.',
    body: LogsRequest,
    answer: 'a [stream](#streams)',
  },
  {
    subject: toNode('exec'),
    from: 'NATS API',
    about: 'Run a command in it.',
    body: ExecRequest,
    answer: 'a [stream](#streams)',
  },
  {
    subject: toNode('attach'),
    from: 'NATS API',
    about: 'Attach to it.',
    body: AttachRequest,
    answer: 'a [stream](#streams)',
  },
  {
    subject: toNode('portforward'),
    from: 'NATS API',
    about: 'Connect to its port.',
    body: PortForwardRequest,
    answer: 'a [stream](#streams)',
  },
  {
    subject: toNode('import'),
    from: 'NATS API',
    about: 'Import an image archive, or find or remove imported images.',
    body: ImportRequest,
    answer: 'a [stream](#streams)',
  },
  ...STORAGE_NODE_MESSAGES,
  ...POLICY_NODE_MESSAGES,
];

const toPod = 'troupe.<cluster>.mail.<shard>.pods.<namespace>.<name>';
const toBudget = 'troupe.<cluster>.mail.<shard>.poddisruptionbudgets.<namespace>.<name>';

/** The events that actors receive over NATS, besides the API verbs as `object.<verb>`. */
export const MAIL_MESSAGES: readonly MessageRow[] = [
  {
    subject: 'troupe.<cluster>.from.<node>.mail.<shard>.pods.<namespace>.<name>',
    from: 'agent',
    about: 'The observed pod status.',
    body: NodeReported,
    answer: ReportAnswer,
  },
  {
    subject: 'troupe.<cluster>.from.<node>.mail.<shard>.nodes._.<node>',
    from: 'agent',
    about: 'Machine details.',
    body: NodeDescribed,
  },
  {
    subject: 'troupe.<cluster>.from.<node>.mail.<shard>.nodes._.<node>',
    from: 'agent',
    about: 'A machine requests to register as this node.',
    body: NodeClaim,
    answer: NodeClaimAnswer,
  },
  {
    subject: toBudget,
    from: 'NATS API',
    about: 'Request permission to evict a pod.',
    body: DisruptionRequest,
    answer: DisruptionReply,
  },
  { subject: toPod, from: 'NATS API', about: "The pod's eviction was granted.", body: PodEvict },
  ...WORKLOAD_MAIL_MESSAGES,
  ...POLICY_MAIL_MESSAGES,
  ...STORAGE_MAIL_MESSAGES,
  ...SNAPSHOT_MAIL_MESSAGES,
];

// The protocol between a Pod actor and a node's agent, as codecs. The Pod sends requests to `node.<node>.<verb>`, and
// the agent reports to the Pod's mailbox. It is level-triggered: each message carries the current state, so lost,
// duplicated or delayed messages are harmless.
import * as t from 'io-ts';
import { meta } from '../meta.ts';
import { PodOrigin } from './kept-logs.ts';

export const HostPort = t.type({ port: t.number, protocol: t.string, hostIP: t.string }, 'HostPort');
export type HostPort = t.TypeOf<typeof HostPort>;

/** A pod's resource requests, summed over its containers. */
export const PodRequests = t.intersection(
  [
    t.type({ cpuMillis: t.number, memoryBytes: t.number, hostPorts: t.array(HostPort) }),
    t.partial({
      storageBytes: t.number,
      extended: meta(
        t.record(t.string, t.number),
        'Extended resources, such as huge pages and devices, by name.',
      ),
    }),
  ],
  'PodRequests',
);
export type PodRequests = t.TypeOf<typeof PodRequests>;

/** An anti-affinity term: the pods in one of these namespaces whose labels meet all requirements. */
export const RepelledPods = t.type(
  {
    namespaces: t.array(t.string),
    requirements: t.array(t.type({ key: t.string, operator: t.string, values: t.array(t.string) })),
  },
  'RepelledPods',
);
export type RepelledPods = t.TypeOf<typeof RepelledPods>;

/** A safe integer. JSON allows larger numbers, which would be serialized again as null. */
const Counter = new t.Type<number>(
  'integer',
  (value): value is number => Number.isSafeInteger(value),
  (value, context) => (Number.isSafeInteger(value) ? t.success(value as number) : t.failure(value, context)),
  t.identity,
);

/** `offer`: asks the node to reserve resources for a pod. The reservation lasts {@link RESERVATION_MS}. */
export const Offer = t.intersection(
  [
    t.type({
      uid: t.string,
      namespace: t.string,
      name: t.string,
      requests: PodRequests,
      fence: t.number,
    }),
    t.partial({
      labels: meta(t.record(t.string, t.string), "The pod's labels."),
      repels: meta(t.array(RepelledPods), "The pod's anti-affinity terms."),
      extended: meta(
        t.record(t.string, t.number),
        "The Node's allocatable extended resources, if the pod requests any.",
      ),
    }),
  ],
  'Offer',
);
export type Offer = t.TypeOf<typeof Offer>;

/** The reply to an offer. A refusal lists all reasons with Kubernetes' messages, such as `Insufficient cpu`. */
export const OfferAnswer = t.intersection(
  [
    t.type({ granted: t.boolean }),
    t.partial({ reason: meta(t.string, 'The first of them.'), reasons: t.array(t.string) }),
  ],
  'OfferAnswer',
);
export type OfferAnswer = t.TypeOf<typeof OfferAnswer>;

/** `run`: runs a pod that is bound to the node. Repeated until the pod's status is reported. */
export const Run = t.intersection(
  [
    t.type({ pod: t.UnknownRecord, fence: t.number }),
    t.partial({
      origin: PodOrigin,
      policyRevision: meta(t.number, 'Start no container before the NetworkPolicies of this revision apply.'),
      automount: meta(t.UnknownRecord, "The pod's API token volume. Agents without tokens ignore it."),
    }),
  ],
  'Run',
);
export type Run = t.TypeOf<typeof Run>;

/** `tokens`: names the key that must have signed the pods' ServiceAccount tokens. */
export const TokenKey = t.type({ keyId: t.string }, 'TokenKey');

/**
 * `stop`: terminates a pod. The agent replies with `gone: true` once the pod is fully removed. `isLastReplica` means
 * that no other pod can take its NATS requests.
 */
export const Stop = t.intersection(
  [
    t.type({ uid: t.string, namespace: t.string, name: t.string, graceSeconds: t.number, fence: t.number }),
    t.partial({ origin: PodOrigin, isLastReplica: t.boolean }),
  ],
  'Stop',
);
export type Stop = t.TypeOf<typeof Stop>;

export const Accepted = t.type({ accepted: t.boolean, gone: t.boolean }, 'Accepted');
export type Accepted = t.TypeOf<typeof Accepted>;

/** `logs`: a stream of log lines. */
export const LogsRequest = t.intersection(
  [
    t.type({ uid: t.string, namespace: t.string, name: t.string, container: t.string }),
    t.partial({
      follow: t.boolean,
      previous: t.boolean,
      timestamps: t.boolean,
      tailLines: t.number,
      sinceTime: t.string,
      sinceSeconds: t.number,
      limitBytes: t.number,
      run: meta(Counter, 'Selects the run with this restart count, instead of the last or the previous one.'),
      kept: meta(
        t.type({ namespaceUid: t.string, name: t.string, uid: t.string }),
        'Selects a deleted pod. `uid`, `namespace` and `name` are then empty.',
      ),
    }),
  ],
  'LogsRequest',
);
export type LogsRequest = t.TypeOf<typeof LogsRequest>;

const ContainerTarget = t.type({ uid: t.string, namespace: t.string, name: t.string, container: t.string });
const Terminal = t.partial({ stdin: t.boolean, tty: t.boolean });

/** `attach`: a stream connected to a running container's main process. */
export const AttachRequest = t.intersection([ContainerTarget, Terminal], 'AttachRequest');
export type AttachRequest = t.TypeOf<typeof AttachRequest>;

/** `exec`: a stream connected to a command in the container. The command ends with the stream. */
export const ExecRequest = t.intersection(
  [ContainerTarget, t.type({ command: t.array(t.string) }), Terminal],
  'ExecRequest',
);
export type ExecRequest = t.TypeOf<typeof ExecRequest>;

/** `portforward`: a stream that carries one connection to a port of the pod. */
export const PortForwardRequest = t.type(
  { uid: t.string, namespace: t.string, name: t.string, port: t.number },
  'PortForwardRequest',
);
export type PortForwardRequest = t.TypeOf<typeof PortForwardRequest>;

/** The full names of imported images, and the digests of layers. */
const ImageParts = t.type({ names: t.array(t.string), layers: t.array(t.string) }, 'ImageParts');
export type ImageParts = t.TypeOf<typeof ImageParts>;

/**
 * `import`: a stream that carries an uncompressed OCI or Docker archive, whose images have these full names. With
 * `remove` it carries nothing, and ends with `removed`: those of the names that were imported on the node.
 * With `checkRemoval` it fails as the removal of those names would, and changes nothing.
 * A node imports the archives that have a name in common in the order in which it accepts their streams.
 * A node that has the images with these `digests` can end the stream before it has read the archive.
 * With `find` it ends with `found`: those of the parts that the node has, and `pauseImage` if it knows that name.
 * An OCI archive may omit such layers. Before it looks, it leaves the images in `unpin` to garbage collection.
 * With `sparesPauseImage`, the node refuses the name of its pause image.
 */
export const ImportRequest = t.intersection(
  [
    t.type({ images: t.array(t.string) }),
    t.partial({
      digests: t.record(t.string, t.string),
      remove: t.array(t.string),
      checkRemoval: t.array(t.string),
      find: ImageParts,
      unpin: t.array(t.string),
      sparesPauseImage: t.boolean,
    }),
  ],
  'ImportRequest',
);
export type ImportRequest = t.TypeOf<typeof ImportRequest>;

/** The status fields that actors read. All others are passed through unchanged. */
const Conditions = t.array(t.type({ type: t.string, status: t.string }));

export const ObservedStatus = t.intersection(
  [
    t.UnknownRecord,
    t.partial({ phase: t.string, conditions: Conditions, containerStatuses: t.array(t.UnknownRecord) }),
  ],
  'ObservedStatus',
);

export const MachineStatus = t.intersection(
  [
    t.UnknownRecord,
    t.partial({
      conditions: Conditions,
      allocatable: t.record(t.string, t.string),
      capacity: t.record(t.string, t.string),
    }),
  ],
  'MachineStatus',
);

/**
 * An agent's report to the Pod's mailbox, with the full observed status. `counter` increases for each (node, uid), and
 * the Pod ignores a report unless its counter is higher than the stored one. `gone` means that the pod is fully removed
 * from the node.
 */
export const NodeReported = t.intersection(
  [
    t.type({
      type: t.literal('node.reported'),
      node: t.string,
      uid: t.string,
      counter: Counter,
      status: ObservedStatus,
      gone: t.boolean,
    }),
    t.partial({ ending: meta(t.boolean, 'Whether the node knows that the pod is terminating.') }),
  ],
  'NodeReported',
);
export type NodeReported = t.TypeOf<typeof NodeReported>;

/**
 * The reply to a report. `unknown`: the pod does not exist or is not bound to this node, so the agent must remove it.
 * `counter`: the report was older than this counter and was ignored, so the agent continues from it.
 */
export const ReportAnswer = t.intersection(
  [t.type({ accepted: t.boolean, unknown: t.boolean }), t.partial({ counter: t.number })],
  'ReportAnswer',
);
export type ReportAnswer = t.TypeOf<typeof ReportAnswer>;

/** How long a node keeps a reservation that is not followed by `run`. */
export const RESERVATION_MS = 30_000;

/** The `data` of the `pulling` fact, which an agent publishes for each pod that waits for an image. */
export const Pulling = t.intersection(
  [
    t.type({
      uid: t.string,
      revision: t.number,
      state: t.literal('pulling'),
      image: t.string,
      bytes: meta(t.number, 'Bytes downloaded so far.'),
    }),
    t.partial({
      totalBytes: meta(t.number, 'Total size, as far as it is known.'),
      outcome: meta(t.union([t.literal('pulled'), t.literal('failed')]), 'Set only in the last message.'),
    }),
  ],
  'Pulling',
);
export type Pulling = t.TypeOf<typeof Pulling>;

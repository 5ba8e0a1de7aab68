// The protocol for kept logs: the logs of deleted pods, which their nodes keep for a while. A host adds the UID of the
// namespace to each request, so that a namespace never reads the logs of a deleted one with the same name.
import * as t from 'io-ts';
import { meta } from '../meta.ts';

const Owner = t.type({ kind: t.string, name: t.string, uid: t.string }, 'Owner');
export type Owner = t.TypeOf<typeof Owner>;

/** What a node must know about a pod to keep its logs, and cannot read from the pod. */
export const PodOrigin = t.type(
  {
    namespaceUid: t.string,
    owners: meta(t.array(Owner), "The pod's controller, and the controller of that."),
  },
  'PodOrigin',
);
export type PodOrigin = t.TypeOf<typeof PodOrigin>;

const KeptRun = t.intersection(
  [
    t.type({ run: meta(t.number, 'The restart count during this run.') }),
    t.partial({ failedWith: meta(t.number, 'The exit code, if it failed before the pod was deleted.') }),
  ],
  'KeptRun',
);
export type KeptRun = t.TypeOf<typeof KeptRun>;

const KeptContainer = t.type(
  { name: t.string, runs: meta(t.array(KeptRun), 'The last one or two, oldest first.') },
  'KeptContainer',
);
export type KeptContainer = t.TypeOf<typeof KeptContainer>;

export const KeptPod = t.type(
  {
    name: t.string,
    uid: t.string,
    node: t.string,
    owners: t.array(Owner),
    createdAt: meta(t.number, 'Epoch milliseconds.'),
    deletedAt: meta(t.number, 'Epoch milliseconds.'),
    defaultContainer: t.string,
    containers: meta(t.array(KeptContainer), 'Those that have run, init containers first.'),
  },
  'KeptPod',
);
export type KeptPod = t.TypeOf<typeof KeptPod>;

/** Without a UID, it matches every owner that has had this name. */
export const OwnerQuery = t.intersection(
  [t.type({ kind: t.string, name: t.string }), t.partial({ uid: t.string })],
  'OwnerQuery',
);
export type OwnerQuery = t.TypeOf<typeof OwnerQuery>;

/** `keptlogs`: lists the deleted pods of a namespace that have this name or owner. */
export const KeptLogsRequest = t.intersection(
  [t.type({ namespaceUid: t.string }), t.partial({ name: t.string, owner: OwnerQuery })],
  'KeptLogsRequest',
);
export type KeptLogsRequest = t.TypeOf<typeof KeptLogsRequest>;

export const KeptPods = t.type(
  {
    pods: meta(t.array(KeptPod), 'The last deleted first.'),
    omitted: meta(t.number, 'The number of further pods that match.'),
  },
  'KeptPods',
);
export type KeptPods = t.TypeOf<typeof KeptPods>;

/** The reply of the NATS API. */
export interface KeptPodList extends KeptPods {
  /** The nodes that may keep further logs, such as `node "n2" is not ready`. */
  readonly unread: string[];
}

/** The option `kept` of the verb `logs`. */
export const KeptTarget = t.type({ node: t.string, uid: t.string }, 'KeptTarget');
export type KeptTarget = t.TypeOf<typeof KeptTarget>;

/** `deleted`: a node asks which of these namespaces are deleted. The reply has those. */
export const Namespaces = t.type(
  { namespaces: t.array(t.type({ name: t.string, uid: t.string })) },
  'Namespaces',
);
export type Namespaces = t.TypeOf<typeof Namespaces>;

const MAX_LISTED = 100;
/** A list is one NATS message. */
const MAX_LIST_BYTES = 256 * 1024;

export function hasFailed({ containers }: KeptPod): boolean {
  return containers.some(({ runs }) => runs.some(({ failedWith }) => failedWith !== undefined));
}

/** Times of deletion are shown in seconds. Of pods that went together, the youngest comes first. */
const secondOf = ({ deletedAt }: KeptPod) => Math.floor(deletedAt / 1_000);
const newestFirst = (a: KeptPod, b: KeptPod) =>
  secondOf(b) - secondOf(a) || b.createdAt - a.createdAt || b.deletedAt - a.deletedAt;

/** Of too many pods, the newest get half of the list, and failed ones come first in the rest. */
export function listOfKeptPods(all: readonly KeptPod[]): KeptPods {
  const sorted = all.toSorted(newestFirst);
  const older = sorted.splice(MAX_LISTED / 2).sort((a, b) => Number(hasFailed(b)) - Number(hasFailed(a)));
  let bytes = 0;
  const pods = [...sorted, ...older].slice(0, MAX_LISTED).filter((pod) => {
    bytes += JSON.stringify(pod).length;
    return bytes <= MAX_LIST_BYTES;
  });
  return { pods: pods.sort(newestFirst), omitted: all.length - pods.length };
}

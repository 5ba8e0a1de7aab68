// The known differences from kube-apiserver. docs/reference/kubernetes-differences.md has each `text` as a list
// item, and an entry that matches nothing fails the spec.
import type { Difference } from './compare.ts';
import type { Outcome } from './transcript.ts';

export interface KnownDifference {
  readonly text: string;
  /** Later requests have the same outcome although the stored objects differ. */
  readonly isHarmless?: boolean;
  matches(difference: Difference): boolean;
}

const anyOf = (...patterns: string[]) => new RegExp(patterns.join('|'));

const UNDECODABLE = anyOf(
  'cannot be handled as a',
  '^ "" is invalid: patch:',
  '^failed to (create typed patch|convert new) object',
  'declared merge key',
  'v1\\.Scale in scheme',
);
const ONLY_KUBERNETES_REJECTS = anyOf(
  'neither a standard finalizer name',
  'duplicate entries for key',
  '"ServiceAccountName": ""',
);
const OWN_MESSAGES = anyOf(
  '^the patch cannot be applied',
  'do not support strategic merge patches',
  'is not a known field selector',
  'pod updates may not change fields',
  '^Apply failed with \\d+ conflicts',
  '^Scale\\.autoscaling .* is invalid',
);
const OWN_CAUSES = anyOf(
  '^Required value$',
  '^Unsupported value',
  'must specify one of',
  'name part must',
  'in body must be',
);
const QUOTED_OBJECT = /(?<=Invalid value: )(null|[[{].*[\]}…])(?=: )/;

const messageOf = ({ body }: Outcome): string => body.message ?? '';
const causesOf = ({ body }: Outcome): { field: string; message: string }[] => body.details?.causes ?? [];
const isError = ({ at }: Difference) => ['code', 'reason', 'message'].includes(at);
const isZero = (value: unknown): boolean =>
  !value || (typeof value === 'object' && Object.values(value).every(isZero));

function sharesCause({ outcomes }: Difference, ignored?: RegExp): boolean {
  const [ours, theirs] = [outcomes.troupe, outcomes.kubernetes].map((outcome) =>
    causesOf(outcome).map(
      ({ field, message }) => `${field}: ${ignored ? message.replace(ignored, '') : message}`,
    ),
  );
  return ours!.some((cause) => theirs!.includes(cause));
}

export const KNOWN_DIFFERENCES: readonly KnownDifference[] = [
  {
    text: 'An unknown field of a built-in kind is stored, with a warning. Kubernetes drops it, or rejects it in a server-side apply.',
    matches: ({ kind, at, request, outcomes: { troupe, kubernetes } }) => {
      if (kind === 'Widget' || at === 'warnings') return false;
      if (troupe.code === 422)
        return (
          kubernetes.code < 300 &&
          request.note.includes('bogus') &&
          /immutable|Forbidden/.test(messageOf(troupe))
        );
      const isStored = troupe.warnings.some((warning) => /unknown field .*bogus/.test(warning));
      return (
        isStored && (kubernetes.code < 300 || messageOf(kubernetes).includes('field not declared in schema'))
      );
    },
  },
  {
    text: 'A second delete cannot change the `propagationPolicy`.',
    matches: ({ request, outcomes: { troupe, kubernetes }, before }) =>
      request.method === 'DELETE' &&
      troupe.code === kubernetes.code &&
      /"(orphan|foregroundDeletion)"/.test(JSON.stringify(kubernetes.body.metadata?.finalizers ?? [])) &&
      before?.metadata.deletionTimestamp !== undefined,
  },
  {
    text:
      'Troupe accepts a finalizer without a domain, repeated set items ' +
      "in a server-side apply, a Pod update without `serviceAccountName`, and a strategic merge patch of a custom resource's `scale`.",
    matches: (found) => {
      const { kubernetes } = found.outcomes;
      if (found.at === 'warnings') return /domain-qualified finalizer/.test(JSON.stringify(found.kubernetes));
      const isScalePatch = kubernetes.code === 415 && found.request.path.includes('/scale');
      return isError(found) && (isScalePatch || ONLY_KUBERNETES_REJECTS.test(messageOf(kubernetes)));
    },
  },
  {
    text:
      "A built-in kind's status is checked only against its schema: `readyReplicas` may exceed `replicas`, but a required field or " +
      "a repeated condition is an error. A status write can remove a Pod's `qosClass`, but not its `phase`.",
    matches: ({ kind, at, request, outcomes: { troupe, kubernetes } }) =>
      kind !== 'Widget' &&
      request.path.includes('/status') &&
      (/\.(qosClass|phase)$/.test(at) ||
        (at === 'code' && [troupe.code, kubernetes.code].sort().join() === '200,422')),
  },
  {
    text: 'A body that cannot be decoded gets 400 or 422 with the path of the field. Kubernetes answers 400, 422 or 500, depending on the verb.',
    matches: (found) =>
      isError(found) &&
      found.outcomes.troupe.code >= 400 &&
      UNDECODABLE.test(messageOf(found.outcomes.kubernetes)),
  },
  {
    text: 'The servers can report different errors of a request that has several. Creating an invalid object that exists gets 409, not 422.',
    matches: (found) => {
      const { troupe, kubernetes } = found.outcomes;
      if (!isError(found)) return false;
      if (troupe.code === 422 && kubernetes.code === 422)
        return (
          sharesCause(found) ||
          /is invalid: spec: Forbidden: updates to statefulset/.test(messageOf(kubernetes))
        );
      const hasBadSelectors = messageOf(troupe).startsWith('invalid selector') && kubernetes.code === 400;
      const isStaleScale =
        found.request.path.includes('/scale') && troupe.code === 422 && kubernetes.code === 409;
      return (
        hasBadSelectors ||
        isStaleScale ||
        ([404, 409].includes(troupe.code) && [415, 422].includes(kubernetes.code))
      );
    },
  },
  {
    text:
      'The wording differs for failed patches, scaling, field selectors, changes to a Pod, several apply conflicts, quoted objects, and some ' +
      'missing, mistyped or unsupported values.',
    matches: (found) =>
      found.at === 'message' &&
      (OWN_MESSAGES.test(found.troupe) ||
        sharesCause(found, QUOTED_OBJECT) ||
        causesOf(found.outcomes.troupe).some(({ message }) => OWN_CAUSES.test(message))),
  },
  {
    text: "Every kind has a `generation`. It does not count changes to a Deployment's annotations.",
    isHarmless: true,
    matches: ({ at, kind, kubernetes }) =>
      at.endsWith('metadata.generation') && (kubernetes === undefined || kind === 'Deployment'),
  },
  {
    text: 'A deleted Pod keeps its grace period even if it has no node, and the response for a deleted Service has a `deletionTimestamp`.',
    isHarmless: true,
    matches: ({ at, kind }) =>
      kind === 'Pod'
        ? at.endsWith('.deletionGracePeriodSeconds')
        : kind === 'Service' && at.startsWith('body.metadata.deletion'),
  },
  {
    text:
      'Either server can omit a zero or empty value that the other returns, and the items of a list have `apiVersion` and `kind`. ' +
      "A Job whose labels are removed does not get its template's.",
    isHarmless: true,
    matches: ({ at, kind, troupe, kubernetes }) => {
      if (/^body\.items\.\d+\.(apiVersion|kind)$/.test(at)) return kubernetes === undefined;
      if (kind === 'Job' && /^(body|stored)(\.items\.0)?\.metadata\.labels$/.test(at))
        return troupe === undefined;
      const isCustomContent = kind === 'Widget' && !at.includes('.metadata.') && at !== 'body.spec.replicas';
      return (
        !isCustomContent &&
        !at.includes('.managedFields') &&
        at.includes('.') &&
        isZero(troupe) &&
        isZero(kubernetes)
      );
    },
  },
  {
    text:
      '`managedFields` differs for defaults, for fields that only contain others, and for metadata in a status write. A write to ' +
      '`scale` counts as an ordinary update, also in apply conflicts.',
    isHarmless: true,
    matches: ({ at, kind, kubernetes, outcomes }) =>
      /\.managedFields\.\w+\/Update\//.test(at) ||
      (kind === 'Widget' && at.includes('/Apply/.f:metadata') && kubernetes === undefined) ||
      (/^(code|message)$/.test(at) &&
        /^Apply failed with 1 conflict: .* using .*: \.spec\.replicas$/.test(messageOf(outcomes.troupe))),
  },
];

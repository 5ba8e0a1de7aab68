// Finds the annotation of a ServiceAccount that would allow a subject which NATS has refused. Pure.
import {
  coversSubject,
  type GrantPart,
  grantFrom,
  grantProblems,
  type NatsGrant,
} from '../access/nats-grant.ts';

export interface NeededGrant {
  readonly part: GrantPart;
  readonly value: string;
}

type Operation = 'publish' | 'subscribe';

const API = String.raw`^\$JS\.API\.`;
const NAME = '([^.]+)';
const DISCOVERY = /^\$SRV\.[A-Z]+(?:$|\.([-\w]+)(?:$|\.))/;

/** The first match decides. A pattern's groups are the parts of the value, which `/` separates. */
const SUBJECTS: Readonly<Record<Operation, readonly (readonly [RegExp, GrantPart])[]>> = {
  publish: [
    [/^\$KV\.([^.]+)\./, 'buckets'],
    [/^\$O\.([^.]+)\./, 'objectStores'],
    [new RegExp(String.raw`${API}STREAM\.PURGE\.OBJ_${NAME}$`), 'objectStores'],
    [new RegExp(String.raw`${API}STREAM\.PURGE\.KV_${NAME}$`), 'buckets'],
    [readOf('KV_'), 'readOnlyBuckets'],
    [readOf('OBJ_'), 'readOnlyObjectStores'],
    [new RegExp(String.raw`${API}CONSUMER\.(?:INFO|MSG\.NEXT)\.${NAME}\.${NAME}$`), 'streams'],
    [/^\$JS\.ACK\.([^.]+)\.([^.]+)(?:\.\d+){5}$/, 'streams'],
    [readOf(''), 'streams'],
    [/^troupe\.[^.]+\.svc\.([^.]+)\.([^.]+)/, 'services'],
  ],
  subscribe: [
    [/^\$JS\.EVENT\.ADVISORY\.CONSUMER\.[^.]+\.([^.]+)(?:\.([^.*>]+)$|\.\*$)/, 'advisories'],
    [/^\$JS\.EVENT\.ADVISORY\.STREAM\.[^.]+\.([^.]+)$/, 'advisories'],
  ],
};

/** Any grant of a stream, bucket or object store allows these. */
export const ANY_JETSTREAM = /^\$JS\.(API\.INFO$|API\.STREAM\.NAMES$|FC\.)/;

/** Whoever may write may also read. */
const WIDER: Partial<Record<GrantPart, GrantPart>> = {
  readOnlyBuckets: 'buckets',
  readOnlyObjectStores: 'objectStores',
};

function readOf(prefix: string): RegExp {
  const ofConsumers = String.raw`CREATE|DURABLE\.CREATE|INFO|NAMES|LIST|DELETE|MSG\.NEXT`;
  const verbs = String.raw`STREAM\.(?:INFO|MSG\.GET)|CONSUMER\.(?:${ofConsumers})`;
  return new RegExp(String.raw`${API}(?:${verbs})\.${prefix}${NAME}`);
}

/** Undefined if no annotation can allow the subject. */
export function neededGrant(operation: Operation, subject: string): NeededGrant | undefined {
  const needed = candidateFor(operation, subject);
  const grant = grantFrom((part) => (part === needed.part ? [needed.value] : []), '');
  // A comma separates the values of an annotation.
  if (grantProblems(grant).length > 0 || needed.value.includes(',')) return undefined;
  const [isDiscovery, name = 'NAME'] = (operation === 'subscribe' && DISCOVERY.exec(subject)) || [];
  if (!isDiscovery) return needed;
  // A micro service needs all of these, and the last has its random ID. `$SRV.>` would include every other service.
  return { ...needed, value: `$SRV.*, $SRV.*.${name}, $SRV.*.${name}.>` };
}

function candidateFor(operation: Operation, subject: string): NeededGrant {
  for (const [pattern, part] of SUBJECTS[operation]) {
    const match = pattern.exec(subject);
    if (match) return { part, value: match.slice(1).filter(Boolean).join('/') };
  }
  return { part: operation, value: subject };
}

/** Whether the grant allows the subject. */
export function allows(grant: NatsGrant | undefined, operation: Operation, subject: string): boolean {
  if (!grant) return false;
  if (grant[operation].some((one) => coversSubject(one, subject))) return true;
  if (ANY_JETSTREAM.test(subject)) {
    const { streams, buckets, readOnlyBuckets, objectStores, readOnlyObjectStores } = grant;
    return [streams, buckets, readOnlyBuckets, objectStores, readOnlyObjectStores].flat().length > 0;
  }
  const { part, value } = candidateFor(operation, subject);
  const [stream] = value.split('/');
  const isIncluded = (one: string) =>
    one === value ||
    one === stream ||
    (/^\$JS\.API\.STREAM\.INFO\./.test(subject) && one.startsWith(`${value}/`));
  return [...grant[part], ...grant[WIDER[part] ?? part]].some(isIncluded);
}

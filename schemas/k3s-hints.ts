// What to use instead of the kinds, fields and classes that manifests for k3s often have. The errors that refuse one
// end with its hint. Pure.
import { groupOf, type Kind } from './kind.ts';
import { type AnyShape, ListShape, StructShape } from './shape.ts';

type Hints = Readonly<Record<string, string>>;

const GUIDE = 'see docs/guides/move-from-k3s.md';
const natsKind = (kind: string): string => `use ${kind} of jetstream.troupe.dev/v1`;
const TRAEFIK = {
  IngressRoute: 'use an Ingress',
  '*': "install Traefik's own chart, which has this kind",
};
const NO_CONNECTION = "remove it, since Troupe connects to the cluster's own NATS";

const HINTS = {
  /** By group, then by kind. `*` stands for the other kinds of the group. */
  kinds: {
    'jetstream.nats.io': {
      Stream: natsKind('NatsStream'),
      Consumer: natsKind('NatsConsumer'),
      KeyValue: natsKind('NatsBucket'),
      ObjectStore: `${natsKind('NatsStream')} with the name OBJ_<bucket>`,
      '*': "use NatsStream, NatsConsumer and NatsBucket, which connect to the cluster's own NATS",
    },
    'keda.sh': {
      ScaledObject: 'use a HorizontalPodAutoscaler with the metric jetstream_consumer_backlog',
      ScaledJob: 'use a Deployment and a HorizontalPodAutoscaler with minReplicas: 0',
      '*': 'use a HorizontalPodAutoscaler, which needs no credentials',
    },
    'helm.cattle.io': {
      HelmChart: 'run "helm upgrade --install"',
      HelmChartConfig: 'pass the values to "helm upgrade --install"',
    },
    'k3s.cattle.io': { Addon: 'apply its manifests' },
    'traefik.io': TRAEFIK,
    'traefik.containo.us': TRAEFIK,
    'cert-manager.io': { '*': "use Traefik's automatic certificates, or install cert-manager" },
  } as Readonly<Record<string, Hints>>,
  /** By Troupe's kind, then by the name of a field. A name that differs only by being in camel case needs no entry. */
  fields: {
    NatsStream: {
      allowAtomicPublish: 'use allow_atomic',
      allowRollup: 'use allow_rollup_hdrs',
      discardPerSubject: 'use discard_new_per_subject',
      firstSequence: 'use first_seq',
      sealed: 'seal the stream with a NATS client',
    },
    NatsConsumer: {
      heartbeatInterval: 'use idle_heartbeat',
      maxRequestBatch: 'use max_batch',
      maxRequestExpires: 'use max_expires',
      maxRequestMaxBytes: 'use max_bytes',
      pauseUntil: 'pause the consumer with a NATS client',
      pinnedTtl: 'use priority_timeout',
    },
    NatsBucket: { limitMarkerTtl: 'it has no equivalent' },
    HorizontalPodAutoscaler: {
      advanced: 'use behavior',
      cooldownPeriod: 'use behavior.scaleDown.stabilizationWindowSeconds',
      maxReplicaCount: 'use maxReplicas',
      minReplicaCount: 'use minReplicas',
      triggers: 'use metrics',
    },
  } as Readonly<Record<string, Hints>>,
  /** The fields that NACK's kinds share. */
  natsFields: {
    consumer: 'it has no equivalent',
    creds: NO_CONNECTION,
    externalApiPrefix: 'use external.api',
    externalDeliverPrefix: 'use external.deliver',
    jsDomain: NO_CONNECTION,
    nkey: NO_CONNECTION,
    preventDelete: 'use deletionPolicy, whose default is Retain',
    preventUpdate: 'it has no equivalent',
    replicas: 'use num_replicas',
    'republish.destination': 'use dest',
    'republish.source': 'use src',
    servers: NO_CONNECTION,
    'subject_transform.source': 'use src',
    'subject_transforms.source': 'use src',
    tls: NO_CONNECTION,
    tlsFirst: NO_CONNECTION,
  } as Hints,
  /** The classes that k3s installs, and the provisioner of its StorageClass. */
  names: {
    StorageClass: { 'local-path': 'use troupe-local-path, or create the class with troupe.dev/local-path' },
    IngressClass: { traefik: 'install Traefik first, with examples/ingress/traefik.yaml' },
    provisioner: { 'rancher.io/local-path': 'use troupe.dev/local-path' },
  } satisfies Record<string, Hints>,
};

const own = <T>(table: Readonly<Record<string, T>> | undefined, key: string): T | undefined =>
  table && Object.hasOwn(table, key) ? table[key] : undefined;
const suffix = (hint: string | undefined): string => (hint ? `: on Troupe, ${hint}; ${GUIDE}` : '');

/**
 * The end of the error for a kind that is not served, or an empty string. `name` is the kind or its plural. A cluster
 * that serves the kind in another version has installed it, and gets no hint.
 */
export function kindHint(apiVersion: string, name: string, served: readonly Kind[] = []): string {
  const group = groupOf({ apiVersion });
  const hints = own(HINTS.kinds, group);
  const isNamed = (kind: string): boolean => isNameOf(kind, name);
  if (!hints || served.some((kind) => groupOf(kind) === group && isNamed(kind.kind))) return '';
  return suffix(hints[Object.keys(hints).find(isNamed) ?? '*']);
}

/** The same for a resource type on a command line, such as `scaledobjects` or `streams.jetstream.nats.io`. */
export function resourceHint(word: string): string {
  const [name = '', ...rest] = word.split('.');
  const hasName = (group: string): boolean =>
    Object.keys(HINTS.kinds[group]!).some((kind) => kind !== '*' && isNameOf(kind, name));
  const group = rest.length > 0 ? rest.join('.') : Object.keys(HINTS.kinds).find(hasName);
  return kindHint(`${group}/`, name);
}

function isNameOf(kind: string, name: string): boolean {
  return [kind.toLowerCase(), `${kind.toLowerCase()}s`].includes(name.toLowerCase());
}

/** The end of the message about a class or provisioner that the cluster lacks, or an empty string. */
export function nameHint(type: keyof typeof HINTS.names, name: string | undefined): string {
  return suffix(own<string>(HINTS.names[type], name ?? ''));
}

/** What follows the path of an unknown field, such as ` (use max_age)`, or an empty string. */
export function fieldHint({ kind, resource, codec }: Kind, path: string): string {
  const hints = resource === undefined ? own(HINTS.fields, kind) : undefined;
  if (!hints || !path.startsWith('spec.')) return '';
  const names = path.replace(/\[\d+\]/g, '').split('.');
  const name = names.pop()!;
  const snakeCase = name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
  const shared = kind.startsWith('Nats') ? HINTS.natsFields : undefined;
  const hint = [...names, snakeCase].reduce(fieldOf, codec as AnyShape)
    ? `use ${snakeCase}`
    : (own(hints, name) ?? own(shared, name) ?? own(shared, `${names.at(-1)}.${name}`));
  return hint ? ` (${hint})` : '';
}

function fieldOf(shape: AnyShape | undefined, name: string): AnyShape | undefined {
  const struct = shape instanceof ListShape ? shape.items : shape;
  return struct instanceof StructShape ? own({ ...struct.required, ...struct.optional }, name) : undefined;
}

// Lets a user declare only streams, consumers and buckets whose data that user could give to a ServiceAccount. The
// server stores and republishes messages without checking permissions, so these objects would otherwise bypass them.
import type { ActorId } from '../../../messaging/identity.ts';
import { coversSubject, type GrantPart, grantFrom } from '../../../schemas/access/nats-grant.ts';
import { isAdministrator, type UserInfo } from '../../../schemas/access/user.ts';
import { BACKLOG_METRIC, type HorizontalPodAutoscaler } from '../../../schemas/autoscaler/spec.ts';
import { toV2 } from '../../../schemas/autoscaler/v1.ts';
import { JETSTREAM_GROUP } from '../../../schemas/jetstream/group.ts';
import type { JetStreamObject } from '../../../schemas/jetstream/kinds.ts';
import { REWIND_TO } from '../../../schemas/jetstream/positions.ts';
import { type Reach, sourcesOf } from '../../../schemas/jetstream/reach.ts';
import { sameJson } from '../../../schemas/json.ts';
import { grantFor, waitForCurrentView } from '../../access/authorizer.ts';
import { withMissingRules } from '../../access/escalation.ts';
import { missingNatsRules } from '../../access/service-account/nats-admission.ts';
import { type Admission, type AdmissionPlugin, forbidden } from '../../resources/index.ts';
import type { View } from '../../runtime/index.ts';
import { targetOf } from './targets.ts';

/** These advisories quote the requests of every user of the account, with their inboxes and keys. */
const API_AUDIT = '$JS.EVENT.ADVISORY.API';

type Needed = Partial<Record<GrantPart, readonly string[]>>;

export const jetStreamAdmission: Admission<JetStreamObject> = {
  operations: ['CREATE', 'UPDATE', 'DELETE'],
  async validate({ id, operation, object, oldObject, user }, host) {
    const isDeletion = operation === 'DELETE';
    if (!user || isAdministrator(user)) return;
    if (isDeletion ? object.spec!.deletionPolicy !== 'Delete' : !affectsData(object, oldObject)) return;
    await waitForCurrentView(host);
    const { plural: resource, namespace, name } = id;
    if (grantFor(host.view, user, { verb: 'escalate', group: JETSTREAM_GROUP, resource, namespace, name }))
      return;
    const field = privilegedField(object);
    if (field) {
      const action = isDeletion ? 'delete the data of an object with' : 'set';
      const reason = `needs the verb "escalate" on ${resource} to ${action} ${field}`;
      throw forbidden(id, `user ${JSON.stringify(user.username)} ${reason}`);
    }
    // Any change needs all permissions, because a new `republish` exposes subjects that someone else declared.
    checkHeld(host.view, user, id, neededBy(object));
  },
};

/** Hosts read a backlog with their own permissions. */
export const backlogAdmission: AdmissionPlugin<HorizontalPodAutoscaler> = {
  name: 'NatsBacklog',
  kinds: ['horizontalpodautoscalers'],
  validate({ id, object, oldObject, user }, host) {
    if (!user || isAdministrator(user)) return undefined;
    const before = oldObject ? consumersOf(oldObject) : [];
    const streams = consumersOf(object).filter((one) => !before.includes(one));
    if (streams.length === 0) return undefined;
    return waitForCurrentView(host).then(() => checkHeld(host.view, user, id, { streams }));
  },
};

function consumersOf(autoscaler: HorizontalPodAutoscaler): string[] {
  const { spec } = autoscaler.apiVersion === 'autoscaling/v1' ? toV2(autoscaler) : autoscaler;
  return (spec!.metrics ?? []).flatMap(({ external }) => {
    const { stream, consumer } = external?.metric.selector?.matchLabels ?? {};
    return external?.metric.name === BACKLOG_METRIC ? `${stream}/${consumer}` : [];
  });
}

function checkHeld(view: View, user: UserInfo, id: ActorId, needed: Needed): void {
  const grant = grantFrom((part) => needed[part] ?? [], id.namespace);
  const missing = missingNatsRules(view, user, id.namespace, grant);
  if (missing.length === 0) return;
  const reason = 'is attempting to use NATS permissions not currently held';
  throw withMissingRules(forbidden(id, `user ${JSON.stringify(user.username)} ${reason}`), missing);
}

/** An annotation can rewind a consumer, and the garbage collector deletes an object whose owner is gone. */
function affectsData({ spec, metadata }: JetStreamObject, old: JetStreamObject | undefined): boolean {
  const position = metadata.annotations?.[REWIND_TO];
  const owners = metadata.ownerReferences ?? [];
  return (
    !sameJson(spec, old?.spec) ||
    (position !== undefined && position !== old?.metadata.annotations?.[REWIND_TO]) ||
    (spec!.deletionPolicy === 'Delete' &&
      owners.length > 0 &&
      !sameJson(owners, old?.metadata.ownerReferences))
  );
}

/** A field that reaches streams for which no NATS permission can be given. */
function privilegedField(object: JetStreamObject): string | undefined {
  if (object.spec!.adopt) return 'spec.adopt';
  if (object.spec!.account === 'Cluster') return 'spec.account';
  const { mirror_direct, ...config }: Reach & { mirror_direct?: boolean } = targetOf(object).config;
  if (config.subjects?.some((one) => coversSubject(one, API_AUDIT))) return `spec.subjects to ${API_AUDIT}`;
  // The mirror would answer the reads of the origin's clients, with what its filter and transforms have left.
  if (mirror_direct) return 'spec.mirror_direct';
  const external = sourcesOf(config).find(([, one]) => one.external);
  return external && `spec.${external[0]}.external`;
}

function neededBy(object: JetStreamObject): Needed {
  const { stream, consumer, config } = targetOf(object);
  const { subjects, subject_transform, republish, deliver_subject }: Reach = config;
  const sources = sourcesOf(config).map(([, { name }]) => name);
  // A message keeps its stored subject when it is delivered, copied or republished.
  const transforms = [
    subject_transform,
    ...sourcesOf(config).flatMap(([, one]) => one.subject_transforms ?? []),
  ];
  const isOwnKey = (dest: string) =>
    stream.startsWith('KV_') && dest.startsWith(`$KV.${stream.slice('KV_'.length)}.`);
  const stored = transforms.flatMap((one) => one?.dest || []).filter((dest) => !isOwnKey(dest));
  // A mapping function or a reference to a wildcard can stand for any tokens.
  const publish = [republish?.dest, deliver_subject, ...stored].flatMap(
    (one) => one?.replace(/\.[^.]*(\{\{|\$\d).*/, '.>') ?? [],
  );
  if (consumer) return { publish, streams: [`${stream}/${consumer}`] };
  if (object.kind === 'NatsBucket') {
    const [own, ...others] = [stream, ...sources].map((name) => name.slice('KV_'.length));
    return { publish, buckets: [own!], readOnlyBuckets: others };
  }
  // Without subjects or sources, a stream stores the subject that is its name.
  const subscribe = subjects?.length || sources.length > 0 ? subjects : [stream];
  return { publish, subscribe, streams: [stream, ...sources] };
}

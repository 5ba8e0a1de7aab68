// Quota admission: before a write is committed, it reserves its additional usage with each quota of the namespace.

import { keyOf } from '../../../messaging/identity.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { ResourceQuota } from '../../../schemas/resource-quota.ts';
import {
  type AdmissionHost,
  type AdmissionPlugin,
  type AdmissionRequest,
  forbidden,
} from '../../resources/index.ts';
import { type Amounts, increase } from '../amounts.ts';
import { sortedEntriesIn } from '../namespaced.ts';
import { quotaExceededMessage } from './ledger.ts';
import { BUSY_MS, quotaRequestsOf } from './requests.ts';
import { chargeOf, isInScope, kindsLimitedBy, limitedKinds, QUOTAS, storedUsage, usageOf } from './usage.ts';

/** The maximum wait of a write for the outcome of other writes that reserved the remaining quota. */
const CONTENDED_MS = 2_000;
const FIRST_RETRY_MS = 5;
const MAX_RETRY_MS = 250;

interface QuotaCharge {
  readonly key: string;
  readonly quota: ResourceQuota;
  readonly amounts: Amounts;
}

export const QUOTA_ADMISSION: readonly AdmissionPlugin[] = [
  {
    name: 'ResourceQuota',
    kinds: '*',
    isActive: ({ view }) => view.count(QUOTAS) > 0,
    reserve(request, host) {
      const [first] = chargesOf(request, host);
      return first && (request.dryRun ? checkStored(request, host) : reserve(first, request, host));
    },
  },
  {
    // Rejects a Service before its address and node ports are allocated.
    name: 'ResourceQuotaServices',
    kinds: ['services'],
    validate: (request, host) =>
      chargesOf(request, host).length > 0 ? checkStored(request, host) : undefined,
  },
];

/** Throws FORBIDDEN for a new pod that lacks requests or limits that a quota needs. */
function chargesOf(
  { id, object, oldObject, subresource }: AdmissionRequest,
  { view, world }: AdmissionHost,
  except?: ReadonlySet<string>,
): QuotaCharge[] {
  if (view.count(QUOTAS) === 0 || subresource === 'status') return [];
  const nowMs = world.clock.now();
  return sortedEntriesIn(view, QUOTAS, id.namespace).flatMap((entry) => {
    const quota = entry.record.object;
    // When a quota is recreated, the view may still show the deleted quota with the same name.
    if (entry.key === keyOf(id) || except?.has(entry.key)) return [];
    if (!kindsLimitedBy(entry).has(id.plural) || quota.metadata.deletionTimestamp) return [];
    const [spec, usage] = [quota.spec!, usageOf(id.plural, object)];
    const missing =
      id.plural === 'pods' && !oldObject && isInScope(usage, spec) && missingResources(object, quota);
    if (missing) throw forbidden(id, `failed quota: ${quota.metadata.name}: must specify ${missing}`);
    const before = oldObject ? chargeOf(usageOf(id.plural, oldObject), spec, nowMs) : {};
    const amounts = increase(before, chargeOf(usage, spec, nowMs));
    return Object.keys(amounts).length > 0 ? { key: entry.key, quota, amounts } : [];
  });
}

function missingResources({ spec }: Pod, quota: ResourceQuota): string {
  const containers = [...spec!.containers, ...(spec!.initContainers ?? [])];
  return Object.keys(quota.spec!.hard!)
    .sort()
    .flatMap((name) => {
      const resource = /^(?:requests\.|limits\.)?(cpu|memory)$/.exec(name)?.[1];
      const list = name.startsWith('limits.') ? 'limits' : 'requests';
      if (!resource || spec!.resources?.[list]?.[resource] || spec!.resources?.limits?.[resource]) return [];
      const names = containers
        .filter(({ resources }) => !resources?.[list]?.[resource])
        .map((one) => one.name);
      return names.length > 0 ? `${name} for: ${names.sort().join(',')}` : [];
    })
    .join('; ');
}

/** Rejects a write that would exceed a quota, counting only the objects that are already stored. */
async function checkStored(request: AdmissionRequest, host: AdmissionHost): Promise<void> {
  const { view, bucket, world } = host;
  await view.reach(await bucket.lastRevision());
  for (const { quota, amounts } of chargesOf(request, host)) {
    for (const plural of limitedKinds(quota.spec)) await view.idle.load(plural);
    const exceeded = quotaExceededMessage(quota, storedUsage(view, quota, world.clock.now()).used, amounts);
    if (exceeded) throw forbidden(request.id, exceeded);
  }
}

async function reserve(first: QuotaCharge, request: AdmissionRequest, host: AdmissionHost): Promise<void> {
  const { clock, random } = host.world;
  const token = random.token(12);
  const granted = new Set<string>();
  const contacted = new Set<string>();
  const requests = quotaRequestsOf(host);
  const { id, revision: replaces = 0, requestId } = request;
  const write = { token, key: keyOf(id), replaces, requestId };
  const release = (isStored: boolean) => {
    for (const key of contacted) requests.release(key, token, isStored);
  };
  const since = clock.monotonic();
  const next = () => chargesOf(request, host, granted)[0];
  try {
    // All writes take quotas in the same order, so they cannot block each other.
    // Not retry(): one back-off spans all quotas, and the next quota is chosen again after each reply.
    for (let charge: QuotaCharge | undefined = first, refusals = 0; charge; charge = next()) {
      const { key, quota, amounts } = charge;
      contacted.add(key);
      const generation = quota.metadata.generation!;
      const { granted: isGranted, exceeded } = await requests.reserve(key, { ...write, generation, amounts });
      const waitedMs = clock.monotonic() - since;
      if (waitedMs >= BUSY_MS) {
        throw new TroupeError('UNAVAILABLE', `status unknown for quota: ${quota.metadata.name}`);
      }
      if (isGranted) {
        granted.add(key);
        continue;
      }
      contacted.delete(key);
      // The quota may not have counted a deletion yet, and the writes that it has granted may still fail.
      if (exceeded) await checkStored(request, host);
      if (exceeded && waitedMs >= CONTENDED_MS) throw forbidden(request.id, exceeded);
      await clock.sleep(backOff(refusals++, FIRST_RETRY_MS, MAX_RETRY_MS));
    }
  } catch (error) {
    release(false);
    throw error;
  }
  request.afterCommit((result) => result !== 'unsure' && release(result !== undefined));
}

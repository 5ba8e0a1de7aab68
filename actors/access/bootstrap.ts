// Stores the default roles when a host first needs them: for an API request about an RBAC kind, or to authorize a
// limited user. A cluster that only administrators use never creates them.
import { keyOf } from '../../messaging/identity.ts';
import type { Role, RoleBinding } from '../../schemas/access/rbac.ts';
import { hasCode } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { VerbHost } from '../resources/index.ts';
import { aggregatedRules } from './aggregation.ts';
import { waitForCurrentView } from './authorizer.ts';
import { AUTOUPDATE, defaultRoles } from './default-roles.ts';
import { uncoveredPermissions } from './rules.ts';

type Policy = Role & Pick<RoleBinding, 'subjects'>;

const started = new WeakMap<VerbHost, Promise<void>>();

/** Runs once per host, and again after a failure. */
export function ensureDefaultRoles(host: VerbHost): Promise<void> {
  let done = started.get(host);
  if (!done) {
    done = storeAll(host);
    started.set(host, done);
    done.catch(() => started.delete(host));
  }
  return done;
}

async function storeAll(host: VerbHost): Promise<void> {
  for (const stage of defaultRoles()) await Promise.all(stage.map((wanted) => store(host, wanted)));
}

async function store(host: VerbHost, wanted: Policy): Promise<void> {
  const { view, router, world } = host;
  const { name, namespace = '' } = wanted.metadata;
  const id = { plural: `${wanted.kind.toLowerCase()}s`, namespace, name };
  const stored = view.get(keyOf(id));
  const fresh = () => (wanted.aggregationRule ? { ...wanted, rules: aggregatedRules(view, wanted) } : wanted);
  const body = stored ? repairPatch(stored.record.object, fresh()) : fresh();
  if (!body) return;
  try {
    const sender = { from: 'host', options: stored && { resourceVersion: String(stored.revision) } };
    const { value } = await router.ask(id, { type: stored ? 'object.patch' : 'object.create', body }, sender);
    await view.reach(Number((value as KubeObject).metadata.resourceVersion));
  } catch (error) {
    if (hasCode(error, 'ALREADY_EXISTS', 'CONFLICT')) return waitForCurrentView(host);
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'UNSURE', 'TOO_MANY_REQUESTS')) throw error;
    // A webhook that rejects one default must not block all access.
    world.trace.log('error', 'failed to store a default role', { key: keyOf(id), message: String(error) });
  }
}

/** The patch that adds missing rules or subjects. It never removes any. */
function repairPatch({ metadata, rules = [], subjects = [] }: Policy, wanted: Policy): object | undefined {
  if (metadata.annotations?.[AUTOUPDATE] === 'false') return undefined;
  const newRules = wanted.rules?.filter((rule) => uncoveredPermissions(rules, [rule]).length > 0) ?? [];
  if (newRules.length > 0) return { rules: [...rules, ...newRules] };
  const newSubjects = wanted.subjects?.filter((one) => !subjects.some((own) => sameJson(own, one))) ?? [];
  return newSubjects.length > 0 ? { subjects: [...subjects, ...newSubjects] } : undefined;
}

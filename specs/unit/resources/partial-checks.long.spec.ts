// An update skips the parts that it shares with the stored object. Its result is that of checking every part.
import fc from 'fast-check';
import { diffFields, ownableFields } from '../../../actors/resources/verbs/ownership/changes.ts';
import { withManagedFields } from '../../../actors/resources/verbs/ownership/managed-fields.ts';
import { managedAfterCreate, managedAfterUpdate } from '../../../actors/resources/verbs/ownership/update.ts';
import { checkLists, validateObject } from '../../../actors/resources/verbs/validation.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/json.ts';
import { kindOf } from '../../../schemas/kinds.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { mergePatch } from '../../../schemas/patch/merge-patch.ts';
import { checkDecoded, decodeObject, type Validated, validateUpdate } from '../../../schemas/validate.ts';

const now = '2026-01-01T00:00:00Z';
const web = { name: 'web', image: 'nginx:1' };
const copy = <T>(value: T): T => JSON.parse(JSON.stringify(value ?? null));

function frozen<T>(value: T): T {
  if (typeof value === 'object' && value !== null) Object.values(Object.freeze(value)).forEach(frozen);
  return value;
}

const keys = fc.constantFrom(
  'a',
  'b',
  'troupe.dev/restart-backoff-base-seconds',
  'container.apparmor.security.beta.kubernetes.io/web',
);
const texts = fc.option(fc.dictionary(keys, fc.constantFrom('1', '2', 'not valid', null), { maxKeys: 2 }));
const metadata = fc.record(
  { labels: texts, annotations: texts, finalizers: fc.subarray(['a.dev/x', 'a.dev/y']) },
  { requiredKeys: [] },
);
/** Valid, invalid, zero, unknown, unsupported and atomic fields. */
const podSpec = fc.constantFrom<object>(
  {},
  { containers: [{ ...web, image: 'nginx:2' }] },
  { containers: [{ ...web, env: [{ name: 'A' }, { name: 'A' }] }] },
  { containers: Array(1_001).fill({}) },
  { activeDeadlineSeconds: 5 },
  { hostname: 'Not Valid' },
  { hostNetwork: false },
  { dnsPolicy: null },
  { unknown: { a: 1 } },
  { hostUsers: false },
  { nodeSelector: { a: '1', b: '1' } },
  { nodeSelector: { b: '2' } },
);
const step = fc.record({
  metadata,
  spec: fc.option(podSpec, { freq: 2 }),
  manager: fc.constantFrom('first', 'second', 'troupe'),
});

const labels = { app: 'web' };
const inTemplate = (spec: object) => ({
  selector: { matchLabels: labels },
  template: { metadata: { labels }, spec },
});

test.each([
  [{ apiVersion: 'v1', kind: 'Pod' }, (spec: object) => spec],
  [{ apiVersion: 'apps/v1', kind: 'Deployment' }, inTemplate],
])('patches of %j have the results of full checks, and modify no stored object', (type, specOf) => {
  const kind = kindOf(type)!;
  const decoded = (object: unknown) => orThrow(decodeObject(object, { strict: false, kind }));
  const short = (wanted: KubeObject, stored: KubeObject) => {
    const steps = validateObject(wanted, { verb: 'patch', body: {}, options: {} }, kind, stored);
    return steps.next(steps.next().value as KubeObject).value as Validated;
  };
  const full = (wanted: KubeObject, stored: KubeObject) => {
    checkLists(copy(wanted), kind, 'web', stored);
    return orThrow(checkDecoded(decoded(wanted), stored));
  };
  const outcomeOf = (check: typeof full, wanted: KubeObject, stored: KubeObject) => {
    try {
      const result = check(wanted, stored);
      orThrow(validateUpdate(stored, result.object, kind));
      return result;
    } catch (error) {
      if (error instanceof TroupeError) return error.message;
      throw error;
    }
  };
  const counts = { refused: 0, shared: 0, changed: 0 };
  const older = podSpec.filter((spec) => JSON.stringify(spec).length < 200);
  const property = fc.property(older, fc.array(step, { minLength: 4 }), (unchecked, steps) => {
    const { object: created } = decoded({
      ...type,
      metadata: { name: 'web' },
      spec: specOf({ containers: [web] }),
    });
    // An older release may have stored what this one would refuse or default.
    let stored = mergePatch(created, { spec: specOf(unchecked) }) as KubeObject;
    stored = withManagedFields(stored, managedAfterCreate(stored, { kind, manager: 'first', now }));
    for (const { metadata, spec, manager } of steps) {
      const patched = mergePatch(frozen(stored), {
        metadata,
        ...(spec && { spec: specOf(spec) }),
      }) as KubeObject;
      const wanted = withManagedFields(patched, undefined);
      const result = outcomeOf(short, wanted, stored);
      expect(result).toEqual(outcomeOf(full, wanted, stored));
      counts[
        typeof result === 'string' ? 'refused' : result.object.spec === stored.spec ? 'shared' : 'changed'
      ] += 1;
      if (typeof result === 'string') continue;
      const [{ object }, writer] = [result, { kind, manager, now }];
      const [old, fresh] = [ownableFields(stored, writer), ownableFields(object, writer)];
      const { set, removed } = diffFields(stored, object, writer);
      expect([...set]).toEqual([...fresh].filter(([path, value]) => !sameJson(old.get(path), value)));
      expect([...removed]).toEqual([...old.keys()].filter((path) => !fresh.has(path)));
      // The entries that a client sends are all parsed and written again.
      const resent = withManagedFields(object, stored.metadata.managedFields);
      const managed = managedAfterUpdate(stored, object, writer);
      expect(copy(managed)).toEqual(copy(managedAfterUpdate(stored, resent, writer)));
      stored = withManagedFields(object, managed);
    }
  });
  fc.assert(property, { seed: 1, numRuns: 40 });
  expect(Math.min(...Object.values(counts))).toBeGreaterThan(10);
});

// Sends each Pod field with a value of the wrong type to the NATS API. The error names the field's path with
// Kubernetes' wording, and nothing is stored.
import { type Description, describe as describeCodec } from '../../../schemas/meta.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { podKind } from '../../../schemas/pod/kind.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';

type Step = string | 0;

/** A value of the wrong type for the field, and the expected message; undefined if the field accepts anything. */
function wrongFor({ type, format }: Description): readonly [unknown, string] | undefined {
  if (type === 'any' || type === 'union') return undefined;
  if (type === 'object') return ['x', 'must be an object'];
  if (type === 'array') return ['x', 'must be a list'];
  if (type === 'map') return ['x', 'must be a map'];
  if (type === 'integer') return ['x', 'must be an integer'];
  if (type === 'boolean') return ['x', 'must be a boolean'];
  if (type === 'int-or-string') return [true, 'must be an integer or a string'];
  if (format === 'quantity') return ['one', 'quantities must match the regular expression'];
  if (format === 'date-time') return ['yesterday', 'must be a time in RFC 3339 form'];
  return [7, 'must be a string'];
}

function* wrongFields(
  described: Description,
  steps: readonly Step[],
): Generator<[readonly Step[], Description]> {
  if (steps.length > 0) yield [steps, described];
  for (const [name, field] of Object.entries(described.fields ?? {}))
    yield* wrongFields(field, [...steps, name]);
  if (described.items === undefined) return;
  yield* wrongFields(described.items, [...steps, described.type === 'map' ? 'key' : 0]);
}

function pathOf(described: Description, steps: readonly Step[]): string {
  let path = '';
  let at: Description | undefined = described;
  for (const step of steps) {
    if (step === 0) path += '[0]';
    else if (at?.type === 'map') path += `[${step}]`;
    else path += path === '' ? step : `.${step}`;
    at = at?.fields?.[String(step)] ?? at?.items;
  }
  return path;
}

/** A copy of the pod with `value` at the path. Missing parents are created. */
function withValueAt(pod: KubeObject, steps: readonly Step[], value: unknown): KubeObject {
  const copy = structuredClone(pod) as Record<string, any>;
  let at: any = copy;
  for (const [index, step] of steps.entries()) {
    if (index === steps.length - 1) at[step] = value;
    else at = at[step] ??= steps[index + 1] === 0 ? [] : {};
  }
  return copy as KubeObject;
}

test("rejects a wrong type in every field of a Pod spec, and names the field's path", async () => {
  const world = new KernelWorld();
  await world.host('h1');
  const client = world.client();
  const described = describeCodec(podKind.codec);
  const spec = described.fields!.spec!;
  const mismatches: string[] = [];
  let tried = 0;
  for (const [steps, field] of wrongFields(spec, ['spec'])) {
    const wrong = wrongFor(field);
    if (wrong === undefined) continue;
    const [value, expectedText] = wrong;
    const path = pathOf(described, steps);
    const object = withValueAt(podNamed('web'), steps, value);
    tried += 1;
    const error = await world.clock.until(
      client.create(object).then(
        () => undefined,
        (reason) => reason,
      ),
    );
    const expected = `${path}: Invalid value: `;
    if (error?.code === 'INVALID' && error.message.includes(expected) && error.message.includes(expectedText))
      continue;
    mismatches.push(`${path}: ${error?.message ?? 'was taken'}`);
  }
  expect(mismatches).toEqual([]);
  expect(tried).toBeGreaterThan(500);
  expect((await world.clock.until(client.list('pods'))).items).toEqual([]);
});

// The defaults and validation of Jobs.
import { isLeft } from 'fp-ts/lib/Either.js';
import type { KubeObject } from '../../../schemas/object.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { validate, validateUpdate } from '../../../schemas/validate.ts';
import { job, template } from '../../support/workloads.ts';

const messageOf = (object: KubeObject) => {
  const outcome = validate(object, { strict: true });
  return isLeft(outcome) ? outcome.left.message : 'fine';
};
const specOf = (more: object) => orThrow(validate(job(more), { strict: true })).object.spec as any;
const withRestartPolicy = (restartPolicy?: string, labels?: object) => ({
  template: { metadata: { labels }, spec: { ...template().spec, restartPolicy } },
});
const withFailurePolicy = (...rules: object[]) => ({ podFailurePolicy: { rules } });
const codes = (more: object) =>
  withFailurePolicy({ action: 'Ignore', onExitCodes: { operator: 'In', values: [1], ...more } });

test('sets the defaults of a Job', () => {
  expect(specOf({})).toMatchObject({
    parallelism: 1,
    completions: 1,
    backoffLimit: 6,
    completionMode: 'NonIndexed',
    suspend: false,
    podReplacementPolicy: 'TerminatingOrFailed',
  });
  expect(specOf({ parallelism: 2 }).completions).toBeUndefined();
  const { podReplacementPolicy, podFailurePolicy } = specOf(
    withFailurePolicy({ action: 'Ignore', onPodConditions: [{ type: 'DisruptionTarget' }] }),
  );
  expect([podReplacementPolicy, podFailurePolicy.rules[0].onPodConditions[0].status]).toEqual([
    'Failed',
    'True',
  ]);
});

test.each<[string, object, RegExp]>([
  [
    'no restartPolicy',
    withRestartPolicy(),
    /^Job\.batch "sum" is invalid: spec\.template\.spec\.restartPolicy: Required value: valid values: "OnFailure", "Never"$/,
  ],
  [
    'negative completions',
    { completions: -1 },
    /spec\.completions: Invalid value: -1: must be greater than or equal to 0/,
  ],
  [
    'Indexed mode without completions',
    { completionMode: 'Indexed', parallelism: 2 },
    /spec\.completions: Required value: when completion mode is Indexed/,
  ],
  [
    'a selector without manualSelector',
    { selector: { matchLabels: { a: 'b' } } },
    /spec\.selector: .*: `selector` not auto-generated/,
  ],
  [
    'labels of another Job',
    withRestartPolicy('Never', { 'job-name': 'other' }),
    /spec\.template\.metadata\.labels\[job-name\]: .*: must be 'sum'/,
  ],
  ['manualSelector but no selector', { manualSelector: true }, /spec\.selector: Required value/],
  [
    'a manual selector that does not match the template',
    { manualSelector: true, selector: { matchLabels: { a: 'b' } } },
    /spec\.template\.metadata\.labels: .*: `selector` does not match template `labels`/,
  ],
  [
    'a podFailurePolicy and restartPolicy OnFailure',
    { ...codes({}), ...withRestartPolicy('OnFailure') },
    /restartPolicy: Invalid value: "OnFailure": only "Never" is supported when podFailurePolicy is specified/,
  ],
  [
    'exit code 0 in an In rule',
    codes({ values: [0, 1] }),
    /values\[0\]: Invalid value: 0: must not be 0 for the In operator/,
  ],
  [
    'unsorted exit codes',
    codes({ values: [3, 1] }),
    /onExitCodes\.values: Invalid value: \[3,1\]: must be ordered/,
  ],
  [
    'a rule for an unknown container',
    codes({ containerName: 'x' }),
    /containerName: Invalid value: "x": must be one of the container/,
  ],
  [
    'a rule without exit codes or conditions',
    withFailurePolicy({ action: 'Count' }),
    /rules\[0\]: .*specifying one of OnExitCodes and OnPodConditions is required/,
  ],
  [
    'a podFailurePolicy and podReplacementPolicy TerminatingOrFailed',
    { ...codes({}), podReplacementPolicy: 'TerminatingOrFailed' },
    /podReplacementPolicy: Unsupported value: "TerminatingOrFailed": supported values: "Failed"/,
  ],
])('rejects a Job with %s', (_what, more, expected) => {
  expect(messageOf(job(more))).toMatch(expected);
});

test("rejects a Job name that is too long for its pods' labels or hostnames", () => {
  const name = 'x'.repeat(62);
  expect(messageOf(job({}, name))).toBe('fine');
  expect(messageOf(job({}, 'x'.repeat(64)))).toMatch(/must be no more than 63 (characters|bytes)/);
  const indexed = job({ completionMode: 'Indexed', completions: 10 }, name);
  expect(messageOf(indexed)).toMatch(
    /metadata\.name: .*will not able to create pod with invalid DNS label: x+-9/,
  );
});

test.each<[object, object, string]>([
  [
    { parallelism: 1, completions: 2 },
    { parallelism: 5, completions: 2, suspend: true, backoffLimit: 1 },
    'fine',
  ],
  [{ completions: 2 }, { completions: 3 }, 'spec.completions: Invalid value: 3: field is immutable'],
  [
    { completionMode: 'Indexed', completions: 2, parallelism: 2 },
    { completionMode: 'Indexed', completions: 3, parallelism: 3 },
    'fine',
  ],
  [
    { completionMode: 'Indexed', completions: 2, parallelism: 2 },
    { completionMode: 'Indexed', completions: 3, parallelism: 2 },
    'spec.completions: Invalid value: 3: can only be modified in tandem with spec.parallelism',
  ],
  [{}, { completionMode: 'Indexed' }, 'spec.completionMode: Invalid value: "Indexed": field is immutable'],
  [{}, withRestartPolicy('OnFailure'), 'field is immutable'],
])('validates an update from %j to %j: %s', (before, after, expected) => {
  const outcome = validateUpdate(job(before), job(after));
  expect(isLeft(outcome) ? outcome.left.message : 'fine').toContain(expected);
});

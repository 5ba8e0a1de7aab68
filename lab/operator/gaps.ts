// What the undisturbed runs of an operator show to be untested.
import { KINDS } from '../../schemas/built-in-kinds.ts';
import { BUILT_IN } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { labelOf } from '../engine/objects.ts';
import { NothingToTest } from '../programs/runs.ts';
import type { Problem } from '../reports/model.ts';
import type { Traffic } from './faults.ts';
import type { Checkpoint } from './run.ts';

const MAX_LISTED = 3;

type Names = { readonly kind: string; readonly plural: string };

export const gapOf = (message: string): Problem => ({ type: 'not-tested', message });

/** The last steps, if they cause no watch event and no write. An earlier such step may prepare a later one. */
export function unseenSteps(runs: readonly (readonly Checkpoint[])[]): Problem[] {
  const totalOf = ({ traffic }: Checkpoint): number =>
    [...traffic.values()].reduce((sum, one) => sum + one, 0);
  const isUnseen = (step: number): boolean =>
    runs.every((run) => run[step]!.watched.length > 0 && totalOf(run[step - 1]!) === totalOf(run.at(-1)!));
  return [...runs[0]!.keys()]
    .filter((step) => step > 0 && isUnseen(step))
    .map((step) => ({
      ...gapOf(`step ${step} did not reach the operator; let it change an object that the operator watches`),
      name: `no-hit:step:${step}`,
    }));
}

/**
 * The operator must read one of the test's objects. If some are custom resources of a group that it lists or watches,
 * only those count, because it may also read its definitions and settings.
 */
export function unreadObjects({ given, readUids, traffic, watched }: Checkpoint): Problem[] {
  const targets = [...traffic.keys(), ...watched];
  const isOwn = (object: KubeObject): boolean =>
    !BUILT_IN.of(object) && targets.some((one) => one.endsWith(`.${object.apiVersion.split('/')[0]}`));
  const expected = given.some(isOwn) ? given.filter(isOwn) : given;
  if (expected[0] ? expected.some(({ metadata }) => readUids.has(metadata.uid!)) : readUids.size > 0)
    return [];
  const labels = [...new Set(expected.map(labelOf))].slice(-MAX_LISTED).join(', ');
  const message = labels
    ? `the operator read none of the test's objects, such as ${labels}; correct their namespace or labels`
    : 'the operator read no object; give it manifests to reconcile';
  return [{ ...gapOf(message), name: 'no-hit:manifests' }];
}

/** Errors: `NothingToTest` unless the operator writes something that is compared. */
export function checkWrites(
  traffic: Traffic,
  objects: readonly KubeObject[],
  ignore: readonly string[],
): void {
  const writes = [...traffic.keys()].filter((target) => !/^(list|list-any|watch|superseded):/.test(target));
  if (writes.length === 0)
    throw new NothingToTest('the operator wrote nothing; the manifests must give it something to reconcile');
  const definitions = objects.filter(({ kind }) => kind === 'CustomResourceDefinition');
  const names: Names[] = [...KINDS, ...definitions.map(({ spec }) => spec!.names as Names)];
  const patterns = writes.map((target) => {
    const kinds = names.filter(({ plural }) => plural === target.split(/[:./]/)[1]).map(({ kind }) => kind);
    return ignore.find((one) =>
      kinds.some((kind) => one === kind || (one === `${kind}:status` && target.endsWith('/status'))),
    );
  });
  if (patterns.every(Boolean))
    throw new NothingToTest(
      `all that the operator writes is ignored (${[...new Set(patterns)].join(', ')}); ignore only what varies`,
    );
}

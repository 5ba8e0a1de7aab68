import { isChangeOf, type View } from '../../../actors/runtime/index.ts';
import { keyOf } from '../../../messaging/identity.ts';

/** Never called: tsc checks it. */
function readsByKind(view: View, plural: string): void {
  const pod = view.get(keyOf({ plural: 'pods', namespace: 'default', name: 'web' }))!.record.object;
  pod.spec?.nodeName satisfies string | undefined;
  // @ts-expect-error: a Pod has no such field.
  pod.spec?.podCIDR;
  for (const { record } of view.all('nodes')) record.object.spec?.podCIDR satisfies string | undefined;
  // @ts-expect-error: the fields of a kind that is known only at run time are unknown.
  for (const { record } of view.all(plural)) record.object.spec?.nodeName satisfies string | undefined;
}

void readsByKind;

test('isChangeOf compares the whole plural of a key', () => {
  const keys = ['pods.default.web', 'podsets_example_dev.default.web', 'nodes._.pods'];
  const isPod = (key: string) => isChangeOf({ key, revision: 1, now: undefined, before: undefined }, 'pods');
  expect(keys.filter(isPod)).toEqual(['pods.default.web']);
});

// Watches with selectors, and lists in a cluster of 5,000 running pods.
import { scaled } from '../../figures.ts';
import { repeat } from '../../repeat.ts';
import type { Headers } from '../api.ts';
import { NODES, untilAccepted } from '../side.ts';
import { configMap, pod, unscheduledPod } from './objects.ts';
import { expectEqual, oncePerSide, type Row, type Scope } from './row.ts';

const PODS = scaled(5_000);
const APPS = 97;
const WATCHERS = 90;
const METADATA = { accept: 'application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io' };

async function countAt(scope: Scope, path: string, headers?: Headers): Promise<number> {
  return (await scope.json<{ items: unknown[] }>('GET', path, undefined, headers)).items.length;
}

/** Resolves to the path of the pods. They name their nodes, which saves the time to schedule them. */
const runPods = oncePerSide(async (scope) => {
  const path = scope.path('pods');
  await repeat(PODS, 32, (index) =>
    scope.api.send(
      'POST',
      path,
      pod({ nodeName: `n${index % NODES}` }, { app: `app${index % APPS}`, tier: 'web' }),
    ),
  );
  const pending = `${path}?fieldSelector=status.phase!%3DRunning&limit=1`;
  await untilAccepted(async () => expectEqual('pods that do not run', await countAt(scope, pending), 0));
  return path;
});

function listRow(name: string, count: number, query: string, items: number, headers?: Headers): Row {
  return {
    name,
    count,
    async prepare(scope) {
      const path = `${await runPods(scope)}?${query}`;
      expectEqual(name, await countAt(scope, path, headers), items);
      return scope.request('GET', path, undefined, headers);
    },
  };
}

export const SELECTORS: readonly Row[] = [
  {
    name: 'watch-selectors-90',
    count: 200,
    async prepare(scope) {
      const path = scope.path('configmaps');
      await scope.api.send('POST', path, configMap('one'));
      let onEvent = (): void => {};
      for (let index = 0; index < WATCHERS; index += 1) {
        const watch = await scope.api.watchLines(
          path,
          () => onEvent(),
          `&labelSelector=turn,other!%3D${index}`,
        );
        scope.defer(() => watch[Symbol.dispose]());
      }
      const update = scope.request('PUT', `${path}/one`, () => configMap('one'));
      return () => {
        let left = WATCHERS;
        const delivered = new Promise<void>((resolve) => {
          onEvent = () => --left === 0 && resolve();
        });
        return Promise.all([update(), delivered]);
      };
    },
  },
  listRow('list-label', 150, 'labelSelector=app%3Dapp0', Math.ceil(PODS / APPS)),
  listRow('list-field', 150, 'fieldSelector=spec.nodeName%3Dn0', Math.ceil(PODS / NODES)),
  listRow('list-5000', 5, '', PODS),
  listRow('list-5000-metadata', 5, '', PODS, METADATA),
  {
    name: 'list-small-namespace',
    count: 500,
    async prepare(scope) {
      await repeat(5, 1, () => scope.api.send('POST', scope.path('pods'), unscheduledPod()));
      return scope.request('GET', `${scope.path('pods')}?limit=500`);
    },
  },
];

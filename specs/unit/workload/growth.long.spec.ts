// The objects that a controller reads do not grow with those that do not concern its step.
import { View } from '../../../actors/runtime/store/view/view.ts';
import { ViewEntry } from '../../../actors/runtime/store/view/view-entry.ts';
import { startCluster } from '../../../library/cluster.ts';
import { ManualClock } from '../../../messaging/memory/manual-clock.ts';

afterEach(() => jest.restoreAllMocks());

test('a Job reads as much for each of 100 completions as for each of 10', async () => {
  const images = { job: { run: { exitAfterMs: 50 } } };
  await using cluster = await startCluster({ clock: new ManualClock(), nodes: 1, images });
  const template = { spec: { restartPolicy: 'Never', containers: [{ name: 'main', image: 'job' }] } };
  const reads = jest.spyOn(ViewEntry.prototype, 'summary');
  const readsOfEach = async (completions: number) => {
    const name = `job-${completions}`;
    reads.mockClear();
    await cluster.create({
      apiVersion: 'batch/v1',
      kind: 'Job',
      metadata: { name },
      spec: { completions, template },
    });
    await cluster.advance(`${completions * 200}ms`);
    expect(await cluster.get('jobs', name)).toMatchObject({ status: { succeeded: completions } });
    return reads.mock.calls.length / completions;
  };
  const few = await readsOfEach(10);
  expect(await readsOfEach(100)).toBeLessThan(1.2 * few);
});

test('the deletion of a namespace does not visit the built-in objects of the others', async () => {
  await using cluster = await startCluster({ clock: new ManualClock(), nodes: 0 });
  const create = (name: string, namespace: string) =>
    cluster.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, namespace } });
  const remove = async (name: string) => {
    await cluster.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name } });
    await create('own', name);
    await cluster.delete('namespaces', name);
    await cluster.advance('7s');
    await expect(cluster.get('namespaces', name)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  };
  await create('other', 'default');
  await remove('first');
  const [all, everything] = [jest.spyOn(View.prototype, 'all'), jest.spyOn(View.prototype, 'everything')];
  await remove('second');
  expect(everything).not.toHaveBeenCalled();
  expect(all).not.toHaveBeenCalledWith('configmaps');
});

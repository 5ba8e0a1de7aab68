// Each call of the simulated volume adapters fails or hangs for some pods, as it can on a real node.
import { MemoryFiles } from '../../../../drivers/files/memory.ts';
import { MemoryStorage } from '../../../../drivers/storage/memory.ts';
import { MemoryVolumes } from '../../../../drivers/volumes/memory.ts';
import { aPod } from '../../../support/fake-host.ts';
import { mounted, volumeFixture } from '../../../support/volume-fixture.ts';

type Fixture = Awaited<ReturnType<typeof volumeFixture>>;

afterEach(() => jest.restoreAllMocks());

/** Breaks the calls whose arguments contain the text, until the returned function is called. That returns their count. */
function breakCalls(adapter: any, method: string, how: string, text = 'victim'): () => number {
  const original = adapter.prototype[method];
  const blocked: (() => void)[] = [];
  let count = 0;
  const spy = jest.spyOn(adapter.prototype, method).mockImplementation(async function (
    this: unknown,
    ...args
  ) {
    if (JSON.stringify(args).includes(text)) {
      count += 1;
      if (how === 'fails') throw Object.assign(new Error('EIO: i/o error'), { code: 'EIO' });
      await new Promise<void>((resolve) => blocked.push(resolve));
    }
    return original.apply(this, args);
  });
  return () => {
    spy.mockRestore();
    for (const resume of blocked) resume();
    return count;
  };
}

function claimOf({ host }: Fixture, name: string): object {
  host.put('persistentvolumes', name, {
    spec: { hostPath: { path: `/${name}` }, accessModes: ['ReadWriteMany'] },
  });
  host.put('persistentvolumeclaims', name, { spec: { volumeName: name }, status: { phase: 'Bound' } });
  return { persistentVolumeClaim: { claimName: name } };
}

function podWithEachVolume(fixture: Fixture, name: string) {
  const volumes = [
    claimOf(fixture, name),
    { hostPath: { path: `/host-${name}`, type: 'DirectoryOrCreate' } },
    { emptyDir: { sizeLimit: '1Mi' } },
    { emptyDir: { medium: 'Memory' } },
    { downwardAPI: { items: [{ path: 'part', fieldRef: { fieldPath: 'metadata.name' } }] } },
  ].map((source, index) => ({ name: `v${index}`, ...source }));
  const volumeMounts = volumes.map((one) => ({ name: one.name, mountPath: `/${one.name}`, subPath: 'part' }));
  return aPod(name, { volumeMounts }, { volumes });
}

const CALLS = [
  ...'checkHostPath makeDirectory mountMemory publish bind writeFile usageBytes remove'
    .split(' ')
    .map((method) => ({ port: 'Volumes', adapter: MemoryVolumes, method })),
  ...'stage publish isPublished unpublish unstage'
    .split(' ')
    .map((method) => ({ port: 'Storage', adapter: MemoryStorage, method })),
].flatMap((call) => ['fails', 'hangs'].map((how) => ({ ...call, how })));

test.each(CALLS)('while $method of $port $how for one pod, another starts and is deleted', async (call) => {
  const fixture = await volumeFixture();
  const { run, host, clock, stateOf, agent } = fixture;
  const repair = breakCalls(call.adapter, call.method, call.how);
  const victim = podWithEachVolume(fixture, 'victim');
  await run(victim, 15_000);
  await clock.until(host.stop(victim));
  await clock.advance(1_000);
  const other = podWithEachVolume(fixture, 'other');
  await run(other);
  expect(stateOf('other')).toHaveProperty('running');
  await clock.until(host.stop(other));
  await clock.advance(1_000);
  expect(host.lastReportOf('other').gone).toBe(true);
  expect(repair()).toBeGreaterThan(0);
  await clock.advance(15_000);
  expect(host.lastReportOf('victim').gone).toBe(true);
  expect(fixture.volumes.tree.mountPoints()).toEqual([]);
  await agent.stop({ leavePods: true });
});

test.each(['stage', 'publish'])(
  'all pods of a volume get an Event after one timeout of %s',
  async (method) => {
    const fixture = await volumeFixture();
    const { run, clock, noted, stateOf, agent } = fixture;
    const repair = breakCalls(MemoryStorage, method, 'hangs');
    const volumes = [{ name: 'data', ...claimOf(fixture, 'victim') }];
    const names = ['a', 'b', 'c', 'd', 'e'];
    for (const name of names) await run(aPod(name, mounted('data', '/data'), { volumes }));
    await clock.advance(30_000);
    expect(noted('FailedMount')).toEqual(names.map(() => expect.stringContaining('timed out after 30s')));
    expect(repair()).toBe(1);
    await clock.advance(5_000);
    for (const name of names) expect(stateOf(name)).toHaveProperty('running');
    await agent.stop({ leavePods: true });
  },
);

test("the agent's start fails with the cause if the node's file cannot be read", async () => {
  breakCalls(MemoryFiles, 'read', 'fails', 'node');
  await expect(volumeFixture()).rejects.toThrow('EIO');
});

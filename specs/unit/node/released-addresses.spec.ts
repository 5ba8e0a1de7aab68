// How often the reject rules for released pod IPs are written. specs/system/pod-connections.spec.ts tests their effect.
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { ipamDir } from '../../../drivers/network/cni.ts';
import { rejectReleasedAddresses } from '../../../drivers/network/released-addresses.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { silentTrace } from '../../../messaging/system/trace.ts';

test('releases share a start of nft, and an IP that is allocated again does not wait', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'troupe-left-'));
  const folder = ipamDir(directory, 'bridge');
  await mkdir(folder, { recursive: true });
  const ips = Array.from({ length: 20 }, (_, index) => `10.244.1.${10 + index}`);
  for (const ip of ips) await writeFile(join(folder, ip), '');
  const clock = new ManualClock();
  const stop = new AbortController();
  const scripts: string[] = [];
  const written = async (count: number) => {
    while (scripts.length < count) await nextTurn();
  };
  const running = rejectReleasedAddresses({
    directory,
    bridge: 'bridge',
    clock,
    trace: silentTrace,
    signal: stop.signal,
    async run(_program, _args, script = '') {
      scripts.push(script);
      return { exitCode: 0, stdout: '', stderr: '' };
    },
  });
  try {
    await written(1);
    const timers = jest.spyOn(clock, 'after');
    for (const ip of ips) {
      timers.mockClear();
      await rm(join(folder, ip));
      while (timers.mock.calls.length === 0) await nextTurn();
    }
    expect(scripts).toHaveLength(1);
    await clock.advance(500);
    await written(2);
    expect(scripts[1]!.match(/10\.244\.1\.\d+/g)!.sort()).toEqual(ips);
    await writeFile(join(folder, ips[0]!), '');
    await written(3);
    expect(scripts[2]).toContain(`delete element ip bridge-left addresses { ${ips[0]} }`);
  } finally {
    stop.abort();
    await running;
    await rm(directory, { recursive: true });
  }
});

// Clock skew between the agent and the runtime, as when the wall clock is set back ten minutes after containers start.
// Probe delays and back-offs must not get longer.
import type { SimulatedRun } from '../../../../actors/node/drivers/simulated/runtime-images.ts';
import { seededRandom } from '../../../../messaging/memory/index.ts';
import { silentTrace } from '../../../../messaging/system/trace.ts';
import { aPod, stage } from '../../../support/fake-host.ts';
import { SetClock } from '../../../support/set-clock.ts';

const TEN_MINUTES_MS = 600_000;

/**
 * Runs a pod with the agent's clock ten minutes behind the runtime's. `starts` has container creation times in seconds.
 */
async function behind(run: SimulatedRun, container: object) {
  const starts: number[] = [];
  let began = 0;
  const all = stage({
    runtime: {
      images: {
        nginx: {
          run: () => {
            starts.push((all.clock.now() - began) / 1_000);
            return run;
          },
        },
      },
    },
  });
  const { network, clock } = all;
  const agent = await all.start({
    world: {
      clock: new SetClock(clock, -TEN_MINUTES_MS),
      random: seededRandom(1),
      bus: network.bus('agent-1'),
      store: network.store('agent-1'),
      trace: silentTrace,
    },
  });
  await clock.until(agent.ready);
  began = clock.now();
  await clock.until(all.host.run(aPod('web', container)));
  return { ...all, starts, end: () => agent.stop({ leavePods: true }) };
}

test("runs a probe after its initial delay despite clock skew", async () => {
  const asked: number[] = [];
  const readinessProbe = { httpGet: { port: 80 }, initialDelaySeconds: 5, periodSeconds: 60 };
  const serve = () => {
    asked.push(all.clock.now());
    return {};
  };
  const all = await behind({ serve }, { readinessProbe });
  const began = all.clock.now();
  await all.clock.advance(10_000);
  expect(asked.map((at) => Math.round((at - began) / 1_000))).toEqual([5]);
  expect(all.host.lastOf('web').status.containerStatuses![0]!.ready).toBe(true);
  await all.end();
});

test("restarts a crashed container after its back-off despite clock skew", async () => {
  const all = await behind({ exitAfterMs: 0, exitCode: 1 }, {});
  await all.clock.advance(35_000);
  expect(all.starts).toEqual([0, 0, 10, 30]);
  await all.end();
});

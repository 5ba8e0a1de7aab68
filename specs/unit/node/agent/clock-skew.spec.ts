// Clock skew between the agent and the runtime, as when the wall clock is set back ten minutes after containers start.
// Probe delays and back-offs must not get longer.
import type { SimulatedRun } from '../../../../drivers/simulated/runtime-images.ts';
import { seededRandom } from '../../../../messaging/memory/index.ts';
import { silentTrace } from '../../../../messaging/system/trace.ts';
import { agentFixture, aPod } from '../../../support/fake-host.ts';
import { SkewedClock } from '../../../support/skewed-clock.ts';

const TEN_MINUTES_MS = 600_000;

/**
 * Runs a pod with the agent's clock ten minutes behind the runtime's. `starts` has container creation times in seconds.
 */
async function runWithSkew(run: SimulatedRun, container: object) {
  const starts: number[] = [];
  let startedAt = 0;
  const fixture = agentFixture({
    runtime: {
      images: {
        nginx: {
          run: () => {
            starts.push((fixture.clock.now() - startedAt) / 1_000);
            return run;
          },
        },
      },
    },
  });
  const { network, clock } = fixture;
  const agent = await fixture.start({
    world: {
      clock: new SkewedClock(clock, -TEN_MINUTES_MS),
      random: seededRandom(1),
      bus: network.bus('agent-1'),
      store: network.store('agent-1'),
      trace: silentTrace,
    },
  });
  await clock.until(agent.ready);
  startedAt = clock.now();
  await clock.until(fixture.host.run(aPod('web', container)));
  return { ...fixture, starts, end: () => agent.stop({ leavePods: true }) };
}

test('runs a probe after its initial delay despite clock skew', async () => {
  const probeTimes: number[] = [];
  const readinessProbe = { httpGet: { port: 80 }, initialDelaySeconds: 5, periodSeconds: 60 };
  const serve = () => {
    probeTimes.push(fixture.clock.now());
    return {};
  };
  const fixture = await runWithSkew({ serve }, { readinessProbe });
  const startedAt = fixture.clock.now();
  await fixture.clock.advance(10_000);
  expect(probeTimes.map((at) => Math.round((at - startedAt) / 1_000))).toEqual([5]);
  expect(fixture.host.lastReportOf('web').status.containerStatuses![0]!.ready).toBe(true);
  await fixture.end();
});

test('restarts a crashed container after its back-off despite clock skew', async () => {
  const fixture = await runWithSkew({ exitAfterMs: 0, exitCode: 1 }, {});
  await fixture.clock.advance(35_000);
  expect(fixture.starts).toEqual([0, 0, 10, 30]);
  await fixture.end();
});

import { AGENT_LIMITS } from '../../../../actors/node/agent/limits.ts';
import { watchRuntimeEvents } from '../../../../actors/node/agent/runtime/runtime-events.ts';
import { LABEL } from '../../../../actors/node/agent/scope.ts';
import { ManualClock } from '../../../../messaging/memory/manual-clock.ts';

/** Listens to a runtime that has one container and emits only a `resync` event. */
function setup() {
  const clock = new ManualClock();
  const stopping = new AbortController();
  const container = { id: 'c1', state: 'running', attempt: 0 };
  const labels = { [LABEL.cluster]: 'dev', [LABEL.node]: 'n1', [LABEL.podUid]: 'u1' };
  const listed: number[] = [];
  const runtime = {
    async *events(signal: AbortSignal) {
      yield { type: 'resync' };
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
    },
    listPodSandbox: async () => [],
    listContainers: async () => [{ ...container, labels }],
  };
  const node = {
    ...{ cluster: 'dev', node: 'n1', clock, limits: AGENT_LIMITS, signal: stopping.signal },
    runtime: { call: (work: (one: typeof runtime) => unknown) => work(runtime) },
    volumes: { list: async () => [] },
    storage: { pods: [] },
  };
  const exited: string[] = [];
  const worker = {
    ...{ uid: 'u1', state: { context: {} }, containers: [{ id: 'c1', state: { value: 'running' } }] },
    containerExited: (id: string) => exited.push(id),
  };
  const podWorkers = { workers: () => [worker] };
  const onListed = () => listed.push(clock.monotonic());
  const options = { node, runtime, podWorkers, onListed } as unknown as Parameters<
    typeof watchRuntimeEvents
  >[0];
  return { clock, container, exited, listed, stopping, listening: watchRuntimeEvents(options) };
}

test('quickly detects an exit whose event was missed and that a later relist shows', async () => {
  const { clock, container, exited, listed } = setup();
  await clock.advance(50);
  expect([listed, exited]).toEqual([[0], []]);
  container.state = 'exited';
  await clock.advance(60);
  expect([listed, exited]).toEqual([[0, 100], ['c1']]);
});

test('relists at growing intervals, and stops when the agent stops', async () => {
  const { clock, listed, stopping, listening } = setup();
  await clock.advance(300_000);
  expect(listed.slice(0, 4)).toEqual([0, 100, 300, 700]);
  expect(listed.at(-1)! - listed.at(-2)!).toBe(AGENT_LIMITS.relistMs);
  stopping.abort();
  await clock.until(listening);
  const { length } = listed;
  await clock.advance(300_000);
  expect(listed).toHaveLength(length);
});

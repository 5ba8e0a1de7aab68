// One host with a fake agent and a client: the lifecycle of a pod from creation to deletion.
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';

test('creates, schedules, runs and deletes a pod, and publishes a fact for each step', async () => {
  const world = new KernelWorld();
  await world.host('h1');
  const agent = await world.agent('n1');
  const client = world.client();
  const facts = world.facts();
  const created = await world.clock.until(client.create(podNamed('web')));
  expect(created.metadata).toMatchObject({ name: 'web', namespace: 'default', generation: 1 });
  expect(created.status).toEqual({ phase: 'Pending', qosClass: 'BestEffort' });
  await world.clock.advance(100);
  const running = await world.clock.until(client.get('pods', 'default/web'));
  expect(running.spec).toMatchObject({ nodeName: 'n1' });
  expect(running.status).toMatchObject({ phase: 'Running', podIP: '10.244.0.7' });
  expect(running.metadata.generation).toBe(1);
  await world.clock.until(client.delete('pods', 'default/web'));
  await world.clock.advance(100);
  await expect(world.clock.until(client.get('pods', 'default/web'))).rejects.toMatchObject({
    code: 'NOT_FOUND',
    message: 'pods "web" not found',
  });
  expect(agent.requests.map(({ verb }) => verb)).toEqual(['offer', 'run', 'stop']);
  expect(facts).toEqual(
    ['created', 'scheduled', 'ready', 'deleting', 'deleted'].map((fact) => `pods.default.web.${fact}`),
  );
});

test('requests to a node carry the revision of their commit as an increasing fence', async () => {
  const world = new KernelWorld();
  await world.host('h1');
  const agent = await world.agent('n1');
  const client = world.client();
  const created = await world.clock.until(client.create(podNamed('web')));
  await world.clock.advance(100);
  await world.clock.until(client.delete('pods', 'default/web'));
  await world.clock.advance(100);
  const fences = agent.requests.map(({ body }) => body.fence as number);
  expect(fences[0]).toBe(Number(created.metadata.resourceVersion));
  expect(fences).toEqual([...fences].sort((left, right) => left - right));
  expect(new Set(fences).size).toBe(3);
});

test('keeps a pod Pending with a reason while all nodes reject it, and runs it when one accepts', async () => {
  const world = new KernelWorld();
  await world.host('h1');
  const agent = await world.agent('n1');
  agent.refusalReason = 'Insufficient cpu';
  const client = world.client();
  await world.clock.until(client.create(podNamed('web')));
  await world.clock.advance(100);
  const waiting = await world.clock.until(client.get('pods', 'default/web'));
  expect(waiting.status).toMatchObject({
    phase: 'Pending',
    conditions: [
      {
        type: 'PodScheduled',
        status: 'False',
        reason: 'Unschedulable',
        message:
          '0/1 nodes are available: 1 Insufficient cpu. preemption: ' +
          '0/1 nodes are available: 1 No preemption victims found for incoming pod.',
      },
    ],
  });
  agent.refusalReason = undefined;
  await world.clock.advance(10_000);
  const running = await world.clock.until(client.get('pods', 'default/web'));
  expect(running.status).toMatchObject({ phase: 'Running' });
});

test('reports "no nodes available" for a pod when there are no nodes', async () => {
  const world = new KernelWorld();
  await world.host('h1');
  const client = world.client();
  await world.clock.until(client.create(podNamed('web')));
  await world.clock.advance(100);
  const waiting = await world.clock.until(client.get('pods', 'default/web'));
  expect(waiting.status).toMatchObject({ conditions: [{ message: 'no nodes available to schedule pods' }] });
});

test('sends the run request again after the host restarts during a pod start', async () => {
  const world = new KernelWorld();
  const first = await world.host('h1');
  const agent = await world.agent('n1', false);
  const client = world.client();
  await world.clock.until(client.create(podNamed('web')));
  await world.clock.advance(50);
  expect(agent.requests.map(({ verb }) => verb)).toEqual(['offer', 'run']);
  first.crash();
  world.network.crash('h1');
  agent.requests.length = 0;
  await world.host('h1');
  await world.clock.advance(50);
  expect(agent.requests.map(({ verb }) => verb)).toContain('run');
});

test('a host that starts while the store has no leader waits for one', async () => {
  const world = new KernelWorld();
  await world.host('h1');
  const hasLeader = () => world.clock.monotonic() > 9_000;
  world.network.faults = { onRead: (client) => (client === 'h2' && !hasLeader() ? 'lose' : 'ok') };
  await world.host('h2');
  expect(hasLeader()).toBe(true);
});

test('a node becomes Unknown when its heartbeat stops, and Ready when it resumes', async () => {
  const world = new KernelWorld();
  await world.host('h1');
  await world.agent('n1');
  const bus = world.network.bus('n1');
  const beat = () => bus.publish('troupe.spec.beat.n1', Buffer.from('{"node":"n1"}'));
  const readiness = async () => {
    const node = await world.clock.until(world.client().get('nodes', 'n1'));
    const { conditions } = node.status as { conditions: { type: string; status: string }[] };
    return conditions.find(({ type }) => type === 'Ready')?.status;
  };
  beat();
  await world.clock.advance(2_000);
  expect(await readiness()).toBe('True');
  await world.clock.advance(45_000);
  expect(await readiness()).toBe('Unknown');
  beat();
  await world.clock.advance(2_000);
  expect(await readiness()).toBe('True');
});

test('allocates a distinct pod CIDR to each node', async () => {
  const world = new KernelWorld();
  await world.host('h1');
  await Promise.all([world.agent('n1'), world.agent('n2'), world.agent('n3')]);
  const { items } = await world.clock.until(world.client().list('nodes'));
  const ranges = items.map(({ spec }) => (spec as { podCIDR: string }).podCIDR);
  expect([...ranges].sort()).toEqual(['10.244.0.0/24', '10.244.1.0/24', '10.244.2.0/24']);
});

test('allocates pod CIDRs to 100 concurrent nodes without a quadratic number of writes', async () => {
  const world = new KernelWorld();
  await world.host('h1');
  let writes = 0;
  world.network.faults = {
    onWrite: (_client, _bucket, key) => {
      if (key.startsWith('podcidrs.')) writes += 1;
      return { delayMs: 5, replyDelayMs: 5 };
    },
  };
  const names = Array.from({ length: 100 }, (_, index) => `n${index}`);
  await Promise.all(names.map((name) => world.agent(name)));
  await world.clock.advance(1_000);
  const { items } = await world.clock.until(world.client().list('nodes'));
  const ranges = new Set(items.map(({ spec }) => (spec as { podCIDR?: string } | undefined)?.podCIDR));
  expect(ranges.has(undefined)).toBe(false);
  expect(ranges.size).toBe(100);
  expect(writes).toBeLessThan(1_000);
});

test('rejects a create in a namespace that does not exist', async () => {
  const world = new KernelWorld();
  await world.host('h1');
  const client = world.client();
  const created = client.create({ ...podNamed('web'), metadata: { name: 'web', namespace: 'nowhere' } });
  await expect(world.clock.until(created)).rejects.toMatchObject({
    code: 'NOT_FOUND',
    message: 'namespaces "nowhere" not found',
  });
});

// An agent that is too old keeps its pods, gets no new ones, and is named in the hosts' log.
import { toCandidate } from '../../../actors/pod/scheduling/candidate.ts';
import { HeartbeatWorld } from '../../support/heartbeat-world.ts';
import { podNamed } from '../../support/kernel-world.ts';

test.each([
  ['v0.1.0', 1],
  ['v0.11.0-dev', 1],
  ['v0.12.0-dev', 0],
  ['v0.13.0', 0],
  ['v1.4.0', 0],
  ['', 0],
])('the version %j implies %i taints', (kubeletVersion, count) => {
  const status = { conditions: [{ type: 'Ready', status: 'True' }], nodeInfo: { kubeletVersion } };
  expect(toCandidate({ metadata: { name: 'n1' }, status } as any).taints).toHaveLength(count);
});

test('a node gets no new pod until its agent is upgraded', async () => {
  const world = await HeartbeatWorld.start(1);
  const create = async (name: string) => {
    await world.clock.until(world.api.create(podNamed(name)));
    await world.advanceSeconds(3);
  };
  const report = async (kubeletVersion: string) => {
    const fields = ['architecture', 'bootID', 'containerRuntimeVersion', 'kernelVersion', 'kubeProxyVersion'];
    const unknown = [...fields, 'machineID', 'operatingSystem', 'osImage', 'systemUUID'].map((one) => [
      one,
      '',
    ]);
    const status = {
      ...(await world.node('n1')).status,
      nodeInfo: { ...Object.fromEntries(unknown), kubeletVersion },
    };
    await world.clock.until(
      (world.agents.get('n1') as any).sendToActor(
        { plural: 'nodes', namespace: '', name: 'n1' },
        { type: 'node.described', status },
      ),
    );
    await world.advanceSeconds(3);
  };
  await create('first');
  await report('v0.11.0-dev');
  await create('second');
  expect(await world.pod('first')).toMatchObject({ status: { phase: 'Running' } });
  expect((await world.pod('second')).status.conditions[0].message).toContain(
    '{troupe.dev/older-agent: v0.11.0-dev}',
  );
  expect(world.lines.map(({ message }) => message).filter((text) => text.startsWith('refused'))).toEqual([
    expect.stringContaining('the agent of node "n1" runs Troupe v0.11.0-dev, and 0.13 runs only beside 0.12'),
  ]);
  await report('v0.12.0');
  expect((await world.pod('second')).spec.nodeName).toBe('n1');
});

// A node whose stored pods the cluster no longer has, because the store was restored while the node was stopped.
import { podNamed } from '../../support/kernel-world.ts';
import { SECOND_BOOT, started } from '../../support/restarted-node.ts';

test.each(['a stop', 'a power cut', 'an exit of its container', 'a restart of the agent'])(
  'after %s, a pod that the store does not have is removed without a start or an Event',
  async (how) => {
    const { world, clock, client, machine, starts, stop, cutPower } = await started();
    const goBack = world.network.buckets.get('troupe_spec')!.mark();
    await clock.until(client.create(podNamed('later', { nodeName: 'n1' })));
    await clock.advance(3_000);
    const labels = { 'io.kubernetes.pod.name': 'later' };
    const [container] = await machine.runtime.listContainers({ labels });
    if (how === 'a stop') await stop();
    else if (how === 'a power cut') await cutPower();
    else await machine.agent!.stop({ leavePods: true });
    if (how === 'an exit of its container') machine.runtime.exitContainer(container!.id, 1);
    goBack();
    await clock.advance(20_000);
    starts.mockClear();
    const recordEvent = jest.fn();
    await machine.start('n1', { ...(how === 'a power cut' && SECOND_BOOT), recordEvent });
    await clock.advance(60_000);
    expect(starts).toHaveBeenCalledTimes(['a stop', 'a power cut'].includes(how) ? 1 : 0);
    expect(recordEvent.mock.calls.filter(([about]) => about.name === 'later')).toEqual([]);
    expect(await machine.running()).toContain('web');
    expect(await machine.runtime.listContainers({ labels })).toEqual([]);
    expect(await machine.files.list('pods')).toHaveLength(2);
  },
);

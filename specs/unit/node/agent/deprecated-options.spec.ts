// The former names of the agent's options, limits and driver methods keep working.
import type { AgentOptions } from '../../../../actors/node/agent/agent-options.ts';
import { RENAMED_LIMITS } from '../../../../actors/node/agent/deprecated-options.ts';
import { upgradeOptions } from '../../../../actors/node/agent/upgrade-options.ts';
import { NO_ROUTES } from '../../../../actors/node/ports/routes.ts';
import { agentFixture } from '../../../support/fake-host.ts';

const upgrade = (options: Partial<AgentOptions>) => upgradeOptions(options as AgentOptions);

test.each(Object.entries(RENAMED_LIMITS))(
  'the limit %s sets %s, unless that is set too',
  (former, current) => {
    expect(upgrade({ limits: { [former]: 7 } }).limits![current]).toBe(7);
    expect(upgrade({ limits: { [former]: 7, [current]: 8 } }).limits![current]).toBe(8);
  },
);

test('`note` receives Events, unless `recordEvent` is set too', () => {
  const [note, recordEvent] = [jest.fn(), jest.fn()];
  expect(upgrade({ note }).recordEvent).toBe(note);
  expect(upgrade({ note, recordEvent }).recordEvent).toBe(recordEvent);
});

test('startAgent calls the `keep` method of a driver that is passed as `routes`', async () => {
  class Routes {
    readonly cidrs: string[] = [];
    async keep(cidr: string) {
      this.cidrs.push(cidr);
    }
  }
  const fixture = agentFixture();
  const { reconcile: _, ...others } = NO_ROUTES;
  const routes = Object.assign(new Routes(), others);
  const agent = await fixture.start({ routes });
  await fixture.clock.until(agent.ready);
  await fixture.clock.advance(1_000);
  expect(routes.cidrs).not.toEqual([]);
  await fixture.clock.until(agent.stop({ leavePods: false }));
});

test('the other drivers are called by their former method names', async () => {
  const keep = jest.fn();
  const options = upgrade({
    packets: { keep } as never,
    addressesHeld: { keep, check: async () => {} },
    arrivals: { areAwaited: async ({ pid }) => pid === 1 },
  });
  await options.packetRules!.reconcile('10.244.0.0/24', new Map());
  await options.announcedAddresses!.reconcile(['192.0.2.7']);
  expect(keep.mock.calls).toEqual([['10.244.0.0/24', new Map()], [['192.0.2.7']]]);
  expect(await options.pendingConnections!.hasPending({ ip: '10.244.0.2', pid: 1 })).toBe(true);
});

test('requests to pods carry `mostBytes`', async () => {
  const send = jest.fn();
  const { requests } = upgrade({ requests: { request: send, ask: send } });
  await requests!.request({ maxBytes: 1 } as never);
  await requests!.ask({ maxBytes: 2 } as never);
  expect(send.mock.calls.map(([{ mostBytes }]) => mostBytes)).toEqual([1, 2]);
});

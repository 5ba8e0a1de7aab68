// The deprecated names of public options keep working.

import { KERNEL_LIMITS, RENAMED_LIMITS, Registry, resolveLimits } from '../../../actors/resources/index.ts';
import { userScope } from '../../../actors/resources/kinds/user-scope.ts';
import { checkedClusterOptions } from '../../../library/cluster-options.ts';
import { counterKind } from '../../support/counter.ts';
import { ScriptedApi } from '../client/scripted-api.ts';

test.each(Object.entries(RENAMED_LIMITS))('the limit %s sets %s, unless that is given', (former, current) => {
  expect(KERNEL_LIMITS).toHaveProperty(current);
  expect(() => checkedClusterOptions({ limits: { [former]: 7 } })).not.toThrow();
  expect(resolveLimits({ [former]: 7 })).toMatchObject({ [current]: 7 });
  expect(resolveLimits({ [former]: 7, [current]: 8 })).toMatchObject({ [current]: 8 });
});

test('the registry accepts the deprecated hooks of a definition', () => {
  const [answer, absent] = [1, 2].map((value) => () => value as never);
  const registry = new Registry([{ ...counterKind(), answer, absent }]);
  expect(registry.get('counters')).toMatchObject({
    reply: answer,
    replyIfMissing: absent,
  });
});

test("`note` in the scope of a user's effect records an Event", () => {
  const recorded: unknown[] = [];
  const details = { type: 'Normal', reason: 'Shipped', message: 'shipped' } as const;
  userScope(
    { object: { metadata: { name: 'a' } }, recordEvent: (event: unknown) => recorded.push(event) } as never,
    [],
  ).note(details);
  expect(recorded).toEqual([details]);
});

test('the client calls `onRepeat` before a retry', async () => {
  const codes: string[] = [];
  const api = new ScriptedApi({
    absent: true,
    requestTimeoutMs: 4_000,
    onRepeat: ({ code }) => codes.push(code),
  });
  await api.clock.until(api.client.list('pods').catch(() => {}));
  expect(codes).toContain('UNAVAILABLE');
});

// The times at which the pods of one account reconnect to NATS.
import {
  REVOKE_AFTER_MS,
  reconnectTurn,
  type TurnRequest,
} from '../../../../actors/cluster/joining/reconnect-turns.ts';

const HOUR_MS = 3_600_000;
const NOW = 1_800_000_001_234;
const BASE = { taken: [], lifetimeMs: HOUR_MS, validMs: HOUR_MS / 2 };

/** Each pod asks another host a little later, and no host sees the turns of the others. */
function turnsOf(count: number, request: Partial<TurnRequest>): number[] {
  const turn = (rank: number) =>
    reconnectTurn({ ...BASE, reason: 'expiry', rank, count, ...request }, NOW + ((rank * 37) % 100)) - NOW;
  return Array.from({ length: count }, (_, rank) => turn(rank)).sort((left, right) => left - right);
}

const smallestGap = (turns: number[]) => Math.min(...turns.slice(1).map((at, index) => at - turns[index]!));

test.each([2, 7, 180])('%i pods are 5 s apart, and more access reaches them in one round', (count) => {
  const [renewed, changed] = [turnsOf(count, {}), turnsOf(count, { reason: 'change' })];
  expect([smallestGap(renewed), smallestGap(changed)]).toEqual([5_000, 5_000]);
  expect(changed.at(-1)).toBeLessThanOrEqual(1_100 + count * 5_000);
});

test('every turn comes before the previous credential expires', () => {
  for (const reason of ['expiry', 'change', 'reduction'] as const)
    for (const count of [1, 2, 30, 1_000])
      for (const [lifetimeMs, validMs] of [
        [10_000, 5_000],
        [HOUR_MS, 2_000],
        [HOUR_MS, HOUR_MS],
        [24 * HOUR_MS, 5_000],
        [10_000, 12 * HOUR_MS],
      ] as const) {
        const turns = turnsOf(count, { reason, lifetimeMs, validMs });
        expect(turns[0]).toBeGreaterThan(0);
        expect(turns.at(-1)).toBeLessThanOrEqual(validMs * 0.8 + 100);
      }
});

test('a pod avoids a turn that was given while the account had other pods', () => {
  const request = { ...BASE, reason: 'change', rank: 0, count: 3 } as const;
  const first = reconnectTurn(request, NOW);
  expect(reconnectTurn({ ...request, taken: [first - 1_000] }, NOW)).toBe(first + 15_000);
});

test('after access was reduced, all turns end before the revocation', () => {
  expect(smallestGap(turnsOf(2, { reason: 'reduction' }))).toBeGreaterThanOrEqual(3_000);
  expect(turnsOf(500, { reason: 'reduction' }).at(-1)).toBeLessThan(REVOKE_AFTER_MS - 1_500);
});

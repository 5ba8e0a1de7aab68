import { backOff } from '../../../schemas/back-off.ts';
import { findCondition, isConditionTrue } from '../../../schemas/conditions.ts';
import { isTerminalPhase } from '../../../schemas/pod/phase.ts';

describe('helpers shared by all kinds', () => {
  it('doubles a back-off up to its limit', () => {
    const delays = [0, 1, 2, 3, 5_000].map((attempt) => backOff(attempt, 100, 500));
    expect(delays).toEqual([100, 200, 400, 500, 500]);
  });

  it('finds a condition by its type, and by its status if one is given', () => {
    const ready = { type: 'Ready', status: 'Unknown' };
    const conditions = [{ type: 'Initialized', status: 'True' }, ready];
    expect(findCondition(conditions, 'Ready')).toBe(ready);
    expect(findCondition(conditions, 'Ready', 'Unknown')).toBe(ready);
    expect(findCondition(conditions, 'Ready', 'True')).toBeUndefined();
    expect(['Initialized', 'Ready', 'Other'].filter((type) => isConditionTrue(conditions, type))).toEqual([
      'Initialized',
    ]);
    expect(isConditionTrue(undefined, 'Ready')).toBe(false);
  });

  it('treats only Succeeded and Failed as terminal phases', () => {
    const phases = ['Pending', 'Running', 'Succeeded', 'Failed', 'Unknown', undefined];
    expect(phases.filter(isTerminalPhase)).toEqual(['Succeeded', 'Failed']);
  });
});

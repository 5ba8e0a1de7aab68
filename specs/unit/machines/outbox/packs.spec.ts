import { CallDraft } from '../../../../actors/machines/outbox/call-draft.ts';
import {
  areCallLogs,
  CALL_LIMITS,
  packedLogs,
  resultOfCall,
  sizeOfCalls,
  withoutFailedCalls,
  withoutPacks,
} from '../../../../actors/machines/record/stored-calls.ts';
import type { StoredOutbox } from '../../../../actors/runtime/index.ts';
import { seededRandom } from '../../../../messaging/memory/index.ts';
import { injectLimits } from '../../../support/limits.ts';

test.each([1, 4, 40, 1_000])('packs keep each count and result of calls with %i names', (names) => {
  injectLimits(CALL_LIMITS, { firstPackBytes: 100, packBytes: 100 });
  const random = seededRandom(names);
  const model: Record<string, any> = {};
  const queued: any[] = [];
  let calls: StoredOutbox['calls'];
  for (let step = 0; step < 150; step += 1) {
    const draft = new CallDraft(calls, CALL_LIMITS.bytes);
    const name = `n${random.below(names)}`;
    model[name] ??= { count: 0 };
    const call = { run: 'r', name, index: model[name].count++ };
    expect(draft.logOf(call)?.count ?? 0).toBe(call.index);
    draft.add(call, draft.logOf(call));
    queued.push({ to: name, call });
    for (const { call } of queued.splice(random.below(queued.length), random.below(3))) {
      const result = { value: `é${random.token(8)}` };
      draft.addResult(call, result);
      model[call.name].results = { ...model[call.name].results, [call.index]: result };
    }
    calls = draft.finish(queued);
    if (step % 10 === 9) calls = JSON.parse(JSON.stringify(calls));
  }
  const logs = calls!.r!;
  expect(withoutPacks(logs)).toEqual(model);
  // As 0.6.0 stores them.
  expect(withoutPacks({ unreadable: null as never, ...logs })).toEqual(model);
  for (const [name, { count, results }] of Object.entries(model))
    for (let index = 0; index < count; index += 1)
      expect(resultOfCall(logs, { run: 'r', name, index })).toEqual(results?.[index]);
  expect(packedLogs(logs).length).toBeLessThan(8);
  expect(sizeOfCalls(calls).bytes).toBeGreaterThanOrEqual(Buffer.byteLength(JSON.stringify(calls)));
  const ofLetter = JSON.parse(JSON.stringify(withoutFailedCalls(logs)));
  expect([areCallLogs(ofLetter), withoutPacks(ofLetter)]).toEqual([true, model]);
  for (const damage of [{ text: 'x' }, { bytes: 1 }, { bytes: 2 ** 30 }, { bytes: undefined }])
    expect(areCallLogs({ packs: { 0: { ...ofLetter.packs[0], ...damage } } })).toBe(false);
});

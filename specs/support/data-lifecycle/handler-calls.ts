// The data that the calls of handlers leave in a store.
import type { Data, Round } from './data.ts';
import { eventually } from './site.ts';

/** The result of a handler, or its exception. */
function outcomeOf({ service }: Round, ms: number, requestId: string) {
  return service
    .call('Till', 'main', 'add', ms, { requestId })
    .catch((error) => /refused at \d+/.exec(error.message)?.[0] ?? Promise.reject(error));
}

export const HANDLER_CALLS: Record<string, Data> = {
  'idempotency keys': {
    async write({ service, model }) {
      model.paymentKeys.push(await service.call('Payer', 'main', 'pay'));
    },
    async compare(round) {
      await this.write(round);
      expect(round.model.paymentKeys).toEqual([...new Set(round.model.paymentKeys)]);
    },
  },

  "handlers' outcomes": {
    async write(round) {
      for (const ms of [0, 200, -1]) {
        const requestId = `call-${round.number}:${ms}`;
        round.model.records.outcomes[requestId] = await outcomeOf(round, ms, requestId);
      }
    },
    async compare(round) {
      for (const [requestId, outcome] of Object.entries(round.model.records.outcomes)) {
        const ms = Number(requestId.split(':')[1]);
        expect(await eventually(() => outcomeOf(round, ms, requestId))).toBe(outcome);
      }
    },
  },

  "handlers' calls": {
    // The actor is paused, so one call is running and one is queued during the operation.
    async write({ service, model }) {
      for (const input of [1_000, 0]) await service.call('Till', 'busy', 'send', { type: 'add', input });
      await service.call('Till', 'busy', 'pause');
      model.records.calls += 2;
    },
    async compare({ service, model }) {
      await eventually(() => service.call('Till', 'busy', 'resume'));
      const status = { phase: 'idle', state: { count: model.records.calls } };
      await eventually(async () =>
        expect(await service.call('Till', 'busy', 'get')).toMatchObject({ status }),
      );
    },
  },

  'packed calls': {
    // The last receiver is paused, so the earlier outcomes are in a page during the operation.
    async write({ service, model: { records } }) {
      await service.call('Survey', 'gate', 'answer');
      await service.call('Survey', 'gate', 'pause');
      await service.call('Survey', 'main', 'send', { type: 'run' });
      records.answers += 12;
      await eventually(async () =>
        expect(await service.call('Survey', 'voter', 'read')).toMatchObject({ count: records.answers }),
      );
    },
    async compare({ service, model: { records } }) {
      await eventually(() => service.call('Survey', 'gate', 'resume'));
      const answers = Array.from({ length: records.answers }, (_, at) => at + 1);
      await eventually(async () =>
        expect(await service.call('Survey', 'main', 'read')).toMatchObject({ answers }),
      );
    },
  },
};

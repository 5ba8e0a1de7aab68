// The data that failed work leaves in a store.
import { createHash, hash } from 'node:crypto';
import { inflateRawSync } from 'node:zlib';
import type { Data, Round } from './data.ts';
import { eventually } from './site.ts';

export const noFailedWork = () => ({
  deadLetters: [] as number[],
  /** By the name of a Parcel and a Courier: whether today's release has stored their failures. */
  failed: {} as Record<string, boolean>,
  /** The Courier whose large call is a dead letter. */
  loaded: '',
  /** The rounds in which the Purse has paid. Each number is also the due time of a timer that fails. */
  paid: [] as number[],
  /** The rounds in which the Hook has failed after a call. Each but the last has been repeated. */
  hooks: [] as number[],
  isSetAside: false,
});

/** It fits in a call, and even compressed in no dead letter. */
const loadOf = (name: string) =>
  createHash('shake256', { outputLength: 780_000 }).update(name).digest('base64');

async function compareLettersOfPurse({ troupe, service, model }: Round) {
  const { paid } = model.records;
  const specsOf = async (type: string) =>
    (await troupe.list('deadletters', { fieldSelector: `spec.type=${type}` })).items.map(
      ({ spec }: any) => spec,
    );
  const refusals = (await specsOf('credit')).map(({ final, event }) => `${final} ${JSON.parse(event).input}`);
  expect(refusals.sort()).toEqual(paid.map((number) => `Refused ${number}`).sort());
  expect((await specsOf('settle')).map(({ dueAt }) => dueAt)).toEqual(paid.slice(-1));
  expect((await specsOf('order')).map(({ event }) => JSON.parse(event).input)).toEqual(paid.slice(-1));
  expect((await service.call('Purse', 'till', 'read')).settled).toEqual(paid);
}

export const FAILED_WORK: Record<string, Data> = {
  'dead letters': {
    async write(round) {
      const { service, model, number } = round;
      await expect(service.call('Account', 'main', 'send', { type: 'break', number })).rejects.toThrow(
        'broken',
      );
      model.records.deadLetters.push(number);
      await eventually(() => this.compare(round));
    },
    async compare({ troupe, model }) {
      const { items } = await eventually(() =>
        troupe.list('deadletters', { fieldSelector: 'spec.type=break' }),
      );
      const numbers = items.map(({ spec }: any) => JSON.parse(spec.event).number).sort((a, b) => a - b);
      expect(numbers).toEqual(model.records.deadLetters);
    },
  },

  'dead letters in parts': {
    async write(round) {
      const { service, model, number } = round;
      const { loaded } = model.records;
      if (loaded) {
        await service.call('Courier', loaded, 'fix');
        await service.call('Courier', loaded, 'retry');
        const digest = hash('sha256', loadOf(loaded));
        await eventually(async () => expect(await service.call('Courier', loaded, 'key')).toBe(digest));
      }
      const name = `loaded-${number}`;
      await service.call('Courier', name, 'send', { type: 'carry', input: loadOf(name) });
      model.records.loaded = name;
      await eventually(() => this.compare(round));
    },
    async compare({ troupe, model }) {
      const { loaded } = model.records;
      const { items } = await eventually(() => troupe.list('deadletters'));
      const specs = items.map(({ spec }: any) => spec);
      const letters = specs.filter(({ type }) => type === 'carry');
      expect(letters.map(({ receiver }) => receiver.name)).toEqual(loaded ? [loaded] : []);
      const parts = specs.filter(({ partOf }) => partOf).map(({ packedEvent }) => packedEvent);
      expect(parts.length).toBe(letters[0]?.parts ?? 0);
      if (!loaded) return;
      const { input } = JSON.parse(String(inflateRawSync(Buffer.from(parts.join(''), 'base64'))));
      expect(hash('sha256', input)).toBe(hash('sha256', loadOf(loaded)));
    },
  },

  'refusals, due times and the calls of a failed handler': {
    // A delayed send with `onRefused` is pending during the operation.
    async write(round) {
      const { service, model, number } = round;
      const { paid } = model.records;
      if (paid.length > 0) {
        await service.call('Purse', 'main', 'fix', paid.at(-1));
        await service.call('Purse', 'main', 'retry');
      }
      await service.call('Purse', 'main', 'pay', number);
      paid.push(number);
      await eventually(() => compareLettersOfPurse(round));
    },
    async compare(round) {
      const { paid } = round.model.records;
      const state = { refunded: paid, settled: paid.slice(0, -1) };
      await eventually(async () => expect(await round.service.call('Purse', 'main', 'read')).toEqual(state));
      await eventually(() => compareLettersOfPurse(round));
    },
  },

  'entries for review, and the runs in stored errors': {
    async write(round) {
      const { service, model, number } = round;
      const { hooks } = model.records;
      const notify = (one: number) =>
        service.call('Hook', 'main', 'notify', one, { requestId: `hook-${one}` });
      if (hooks.length > 0) {
        await service.call('Hook', 'main', 'fix', hooks.at(-1));
        await notify(hooks.at(-1)!);
      }
      await expect(notify(number)).rejects.toThrow('the hook is broken');
      hooks.push(number);
      await this.compare(round);
    },
    async compare({ troupe, service, model }) {
      const { hooks } = model.records;
      const spec = { review: 'PartlyApplied', calls: [{ id: 'till', method: 'count', outcome: 'applied' }] };
      await eventually(async () => {
        const { items } = await troupe.list('deadletters', { fieldSelector: 'spec.type=notify' });
        expect(items).toMatchObject(hooks.length > 0 ? [{ spec }] : []);
        expect(await service.call('Hook', 'till', 'read')).toEqual(hooks);
      });
    },
  },

  'refused actors of a projection': {
    async write({ service, model: { records } }) {
      records.isSetAside ||= (await service.call('Account', 'main', 'setAside')) === true;
    },
    async compare({ troupe, model }) {
      const failures = (await eventually(() => troupe.failures())).filter(({ name }) => name === 'picky');
      const expected = { reason: 'SetAside', message: 'not this one', samples: [{ id: 'main' }] };
      expect(failures).toMatchObject(model.records.isSetAside ? [expected] : []);
    },
  },

  'failed work': {
    async write(round) {
      const { service, troupe, model, number } = round;
      const { failed } = model.records;
      const name = Object.keys(failed).find((one) => failed[one]);
      if (name) {
        const parcel = async () => ((await troupe.get('parcels.actors.troupe.dev', name)) as any).status;
        const { items } = await troupe.list('deadletters', { fieldSelector: `spec.receiver.name=${name}` });
        const keys = [(await parcel()).error, (items[0] as any).spec.message];
        await service.call('Courier', name, 'fix');
        for (const kind of ['Parcel', 'Courier']) await service.call(kind, name, 'retry');
        await eventually(async () =>
          expect([(await parcel()).context.key, await service.call('Courier', name, 'key')]).toEqual(keys),
        );
        delete failed[name];
      }
      await service.call('Parcel', `failed-${number}`, 'send', { type: 'ship' });
      await service.call('Courier', `failed-${number}`, 'send', { type: 'ship' });
      failed[`failed-${number}`] = true;
      await eventually(() => this.compare(round));
    },
    async compare({ troupe, model }) {
      const names = Object.keys(model.records.failed).sort();
      await eventually(async () => {
        const letters = await troupe.list('deadletters', { fieldSelector: 'spec.type=ship' });
        expect(letters.items.map(({ spec }: any) => spec.receiver.name).sort()).toEqual(names);
        const options = { fieldSelector: 'stuck=true' };
        const { items } = await troupe.list('parcels.actors.troupe.dev', options);
        const stopped = items.filter(({ status }: any) => status.error);
        expect(stopped.map(({ metadata }) => metadata.name).sort()).toEqual(names);
      });
    },
  },
};

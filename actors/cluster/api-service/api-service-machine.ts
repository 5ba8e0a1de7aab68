// The APIService state machine. It records whether the extension API server is available.
import * as t from 'io-ts';
import { assign, setup } from 'xstate';
import type { APIService } from '../../../schemas/extension/api-service.ts';
import { effect } from '../../machines/index.ts';
import { builtInTypes } from '../../resources/index.ts';

export const ApiServiceChecked = t.type({
  type: t.literal('apiservice.checked'),
  isAvailable: t.boolean,
  reason: t.string,
  message: t.string,
});
export type Availability = Omit<t.TypeOf<typeof ApiServiceChecked>, 'type'>;

interface Context {
  readonly object: APIService;
  readonly availability?: Availability & { readonly since: number };
}

export const apiServiceMachine = setup({
  types: builtInTypes<Context, t.TypeOf<typeof ApiServiceChecked> | { type: 'apiservice.check' }>(),
  actions: { check: effect<undefined>() },
}).createMachine({
  id: 'apiservice',
  context: ({ input }) => input,
  initial: 'present',
  states: {
    present: {
      tags: 'settled',
      on: {
        'apiservice.check': { actions: 'check' },
        'apiservice.checked': {
          // Compares only the reason: each commit triggers another check, and the message can differ every time.
          guard: ({ context, event }) => context.availability?.reason !== event.reason,
          actions: assign(({ context: { availability }, event: { isAvailable, reason, message, at } }) => {
            const since = availability?.isAvailable === isAvailable ? availability.since : at;
            return { availability: { isAvailable, reason, message, since } };
          }),
        },
        'object.deleted': 'gone',
      },
    },
    gone: { type: 'final' },
  },
});

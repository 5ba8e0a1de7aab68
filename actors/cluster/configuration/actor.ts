// The ConfigMap and Secret actors. They store values and announce changes. A value must be readable only by getting the
// object from the API.

import { configMapKind } from '../../../schemas/config-map.ts';
import { secretKind } from '../../../schemas/secret.ts';
import {
  accountForToken,
  fillToken,
  TOKEN_SECRET_WATCHES,
} from '../../access/service-account/token-secret.ts';
import { defineKind, passiveActor } from '../../resources/index.ts';
import { secretMachine } from './secret-machine.ts';

export const ConfigMap = passiveActor(configMapKind);

const RETRY_MS = 5_000;

export const Secret = defineKind({
  schema: secretKind,
  machine: secretMachine,
  watches: TOKEN_SECRET_WATCHES,
  needsReconcile: ({ record }, view) => accountForToken(record.object, view) !== undefined,
  observe({ context, view, requeueIn }) {
    if (!accountForToken(context.object, view)) return undefined;
    requeueIn(RETRY_MS);
    return { type: 'token.missing' };
  },
  effects: { fillToken },
});

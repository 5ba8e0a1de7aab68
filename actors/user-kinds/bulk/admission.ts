// Admits a BulkOperation, and records its creator, on whose behalf it sends every request.

import { checkedEdit } from '../../../messaging/actor-operations.ts';
import { RESERVED_EVENT } from '../../../messaging/user-event.ts';
import { ADMINISTRATOR } from '../../../schemas/access/user.ts';
import type { BulkOperation, BulkOperationSpec } from '../../../schemas/bulk-operation.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { checkExactNumbers } from '../../../schemas/numbers.ts';
import { type Admission, checkDepth, forbidden, WEBHOOK_ORDER } from '../../resources/index.ts';
import { authorizeOperation, planOf } from './plan.ts';

export const bulkAdmission: Admission<BulkOperation> = {
  // After the webhooks, so that they cannot change the creator.
  order: WEBHOOK_ORDER + 1,
  mutate({ object, oldObject, user = ADMINISTRATOR }) {
    const { username, groups } = oldObject?.spec ?? user;
    if (object.spec) object.spec = { ...object.spec, username, groups: [...groups!] };
  },
  async validate({ id, object, oldObject, from }, host) {
    if (oldObject) return;
    // An actor's write has no user, so its operation would have the permissions of the administrator.
    if (from !== 'api') throw forbidden(id, 'only a client may create a bulk operation');
    checkBody(object.spec!);
    await host.view.freshness.confirm();
    try {
      await authorizeOperation(host, planOf(host, object));
    } catch (error) {
      if (!hasCode(error, 'UNSUPPORTED')) throw error;
      // The details tell this refusal from that of a host which does not have bulk operations.
      throw new TroupeError(error.code, error.message, { details: { kind: id.plural } });
    }
  },
};

/** Errors: `BAD_REQUEST`. */
function checkBody({ verb, body }: BulkOperationSpec): void {
  if (body === undefined) return;
  const value = JSON.parse(body) as Record<string, unknown>;
  const refuse = (text: string) => new TroupeError('BAD_REQUEST', text);
  checkDepth(value);
  checkExactNumbers(value, body);
  if (verb === 'edit') {
    const { state, context, revision } = checkedEdit(value);
    if (revision !== undefined) throw refuse('revision: applies to one actor only');
    if ((state ?? context) === undefined) throw refuse('an edit needs a state or a context');
  } else if (typeof value.type !== 'string') throw refuse('an event needs a "type"');
  else if (RESERVED_EVENT.test(value.type))
    throw refuse(`the event type ${JSON.stringify(value.type)} is reserved`);
}

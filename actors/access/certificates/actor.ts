// The CertificateSigningRequest actor. It stores the request and deletes it when it is old. Gateways hold the key of
// the certificate authority, so they sign: see daemon/gateway/signer.ts.
import { type SigningRequest, signingRequestKind } from '../../../schemas/access/signing-request.ts';
import { mergePatch } from '../../../schemas/patch/merge-patch.ts';
import { defineKind, passiveMachine, statusPartOf } from '../../resources/index.ts';
import { signingRequestAdmission } from './admission.ts';

const HOUR_MS = 3_600_000;

export const CertificateSigningRequest = defineKind({
  schema: signingRequestKind,
  machine: passiveMachine,
  admission: signingRequestAdmission,
  subresources: {
    approval: {
      writesStatus: true,
      update: (before, patch) =>
        mergePatch(
          before,
          statusPartOf({ ...patch, status: patch.status ?? {} }, signingRequestKind),
        ) as SigningRequest,
    },
  },
  observe({ context, nowMs, requeueIn }) {
    const request: SigningRequest = context.object;
    if (request.metadata.deletionTimestamp) return undefined;
    const leftMs = expiryOf(request) - nowMs;
    if (leftMs <= 0) return { type: 'object.delete' };
    requeueIn(leftMs);
    return undefined;
  },
});

/** An hour after the request was issued, denied or failed; otherwise a day after its creation. */
function expiryOf({ metadata, status }: SigningRequest): number {
  const end = status?.conditions?.find(
    ({ type }) => type === 'Denied' || type === 'Failed' || (type === 'Approved' && status.certificate),
  );
  const endedAt = Date.parse(end?.lastUpdateTime ?? '');
  return endedAt > 0 ? endedAt + HOUR_MS : Date.parse(metadata.creationTimestamp!) + 24 * HOUR_MS;
}

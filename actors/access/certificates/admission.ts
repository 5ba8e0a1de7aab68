// Admission of CertificateSigningRequests: records the requester, and checks the request and who may approve or sign.
import { certificateChainError, parseCertificateRequest } from '../../../messaging/system/pem.ts';
import {
  CLIENT_SIGNER,
  FINAL_CONDITIONS,
  type SigningRequest,
} from '../../../schemas/access/signing-request.ts';
import { ADMINISTRATOR, ADMINISTRATORS, isAdministrator } from '../../../schemas/access/user.ts';
import { findCondition } from '../../../schemas/conditions.ts';
import { Findings } from '../../../schemas/findings.ts';
import { sameJson } from '../../../schemas/json.ts';
import { groupOf } from '../../../schemas/kind.ts';
import { timestamp } from '../../../schemas/time.ts';
import { invalid } from '../../../schemas/validate.ts';
import {
  type Admission,
  type AdmissionHost,
  type AdmissionRequest,
  forbidden,
  WEBHOOK_ORDER,
} from '../../resources/index.ts';
import { grantFor, waitForCurrentView } from '../authorizer.ts';

type Request = AdmissionRequest<SigningRequest>;

/** Parsing runs on the host's only thread. A request with a 16,384-bit RSA key has about 6 KiB. */
const MAX_REQUEST_BYTES = 65_536;

export const signingRequestAdmission: Admission<SigningRequest> = {
  // After the webhooks, so that they cannot change the requester.
  order: WEBHOOK_ORDER + 1,
  mutate(request, { world }) {
    if (request.operation === 'CREATE') setRequester(request);
    else if (request.subresource) setConditionTimes(request, timestamp(world.clock.now()));
  },
  async validate(request, host) {
    const findings = new Findings();
    if (request.operation === 'CREATE') await checkRequest(request, findings);
    else if (request.subresource) {
      await authorizeSigner(request, host);
      checkStatusChange(request, findings);
    }
    if (!findings.clean) throw invalid(request.kind, request.id.name, findings.causes);
  },
};

function setRequester({ object, user = ADMINISTRATOR }: Request): void {
  const { uid: _uid, extra: _extra, ...spec } = object.spec!;
  const { username, uid, groups, extra = {} } = user;
  const extras = Object.entries(extra).map(([key, values]) => [key, [...values]]);
  object.spec = {
    ...spec,
    username,
    groups: [...groups],
    ...(uid && { uid }),
    ...(extras.length > 0 && { extra: Object.fromEntries(extras) }),
  };
}

function setConditionTimes({ object, oldObject }: Request, now: string): void {
  for (const condition of object.status?.conditions ?? []) {
    const old = findCondition(oldObject!.status?.conditions, condition.type);
    condition.lastUpdateTime ??= now;
    condition.lastTransitionTime ??= (old?.status === condition.status && old?.lastTransitionTime) || now;
  }
}

async function checkRequest({ id, object }: Request, findings: Findings): Promise<void> {
  const pem = Buffer.from(object.spec!.request, 'base64');
  if (pem.length > MAX_REQUEST_BYTES) return findings.tooLong('spec.request', MAX_REQUEST_BYTES);
  // The value is not quoted, since it can be a private key that was sent by mistake.
  const parsed = await parseCertificateRequest(pem.toString()).catch(({ message }: Error) =>
    findings.invalid('spec.request', '<request data>', message),
  );
  if (object.spec!.signerName === CLIENT_SIGNER && parsed?.organizations.includes(ADMINISTRATORS))
    throw forbidden(id, `use of ${CLIENT_SIGNER} signer with ${ADMINISTRATORS} group is not allowed`);
}

/** Needs `approve` or `sign` on the signer, or on all signers of its domain. */
async function authorizeSigner(request: Request, host: AdmissionHost): Promise<void> {
  const { id, kind, user, subresource, object, oldObject } = request;
  if (!user || isAdministrator(user)) return;
  if (subresource === 'status' && sameJson(object.status ?? {}, oldObject!.status ?? {})) return;
  const verb = subresource === 'approval' ? 'approve' : 'sign';
  const { signerName } = oldObject!.spec!;
  await waitForCurrentView(host);
  for (const name of [signerName, signerName.replace(/\/.*/, '/*')])
    if (grantFor(host.view, user, { verb, group: groupOf(kind), resource: 'signers', name })) return;
  throw forbidden(id, `user not permitted to ${verb} requests with signerName "${signerName}"`);
}

/** Only `approval` changes the decision, and only `status` sets the certificate, once. */
function checkStatusChange({ subresource, object, oldObject }: Request, findings: Findings): void {
  const [before = {}, after = {}] = [oldObject!.status, object.status];
  for (const type of FINAL_CONDITIONS) {
    const [old, wanted] = [before, after].map(({ conditions }) => findCondition(conditions, type));
    const refuse = (change: string) =>
      findings.forbidden('status.conditions', `updates may not ${change} a condition of type "${type}"`);
    if (old && !wanted) refuse('remove');
    if (!wanted || subresource === 'approval' || type === 'Failed') continue;
    if (!old) refuse('add');
    else if (old.reason !== wanted.reason || old.message !== wanted.message) refuse('modify');
  }
  const { certificate = '' } = after;
  if (certificate === (before.certificate ?? '')) return;
  const error = certificateChainError(Buffer.from(certificate, 'base64').toString());
  if (before.certificate)
    findings.forbidden('status.certificate', 'updates may not modify existing certificate content');
  else if (subresource === 'approval')
    findings.forbidden('status.certificate', 'updates may not set certificate content');
  else if (error) findings.invalid('status.certificate', '<certificate data>', error);
}

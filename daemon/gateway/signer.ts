// Issues the certificates of approved CertificateSigningRequests for the API's client signer. Every gateway runs this,
// and the first write of the status wins.
import type { Client } from '../../client/index.ts';
import { combineSignals } from '../../client/signals.ts';
import type { Trace } from '../../messaging/ports.ts';
import { parseCertificateRequest } from '../../messaging/system/pem.ts';
import {
  CLIENT_SIGNER,
  type SigningRequest,
  signingRequestKind,
} from '../../schemas/access/signing-request.ts';
import { ADMINISTRATORS } from '../../schemas/access/user.ts';
import { toBase64 } from '../../schemas/base64.ts';
import { isConditionTrue } from '../../schemas/conditions.ts';
import { hasCode } from '../../schemas/errors.ts';
import { type CertificateWithKey, signClientKey } from '../nats-server/certificate.ts';
import { REQUESTED_BACKDATE_MS } from '../nats-server/pem.ts';

const RETRY_MS = 10_000;
const MAX_SECONDS = 365 * 86_400;
const USAGES = ['client auth', 'digital signature', 'key encipherment'];
const { plural } = signingRequestKind;

export interface SignerOptions {
  readonly client: Client;
  readonly trace: Trace;
  readonly authority: () => CertificateWithKey;
  /** The time against which TLS checks certificates. */
  readonly now: () => number;
  readonly signal: AbortSignal;
}

/** Runs until `signal` is aborted. Never rejects. */
export async function runSigner(options: SignerOptions): Promise<void> {
  const { client, trace, signal } = options;
  while (!signal.aborted) {
    const restart = new AbortController();
    const watching = combineSignals(signal, restart.signal);
    let retrying: Promise<void> | undefined;
    // A new watch yields every request again, and so retries the failed ones.
    const retry = () => {
      retrying ??= client.clock.sleep(RETRY_MS, signal).then(() => restart.abort());
    };
    try {
      const selection = { fieldSelector: `spec.signerName=${CLIENT_SIGNER}`, signal: watching.signal };
      for await (const { type, object } of client.watch(plural, selection)) {
        if (type !== 'ADDED' && type !== 'MODIFIED') continue;
        await sign(object as SigningRequest, options).catch((error) => {
          if (hasCode(error, 'CONFLICT', 'NOT_FOUND') || signal.aborted) return;
          trace.log('warn', 'failed to issue a certificate', {
            name: object.metadata.name,
            message: String(error),
          });
          retry();
        });
      }
    } catch (error) {
      trace.log('debug', 'cannot watch certificate signing requests', { message: String(error) });
    }
    retry();
    await retrying;
    watching.release();
  }
}

async function sign(request: SigningRequest, options: SignerOptions): Promise<void> {
  const { metadata, status: { conditions = [], certificate } = {} } = request;
  if (certificate || !isConditionTrue(conditions, 'Approved') || isConditionTrue(conditions, 'Failed'))
    return;
  const status = await issue(request, options).then(
    (pem) => ({ certificate: toBase64(pem) }),
    ({ message }: Error) => ({
      conditions: [
        ...conditions,
        { type: 'Failed', status: 'True', reason: 'SignerValidationFailure', message },
      ],
    }),
  );
  const { name, uid, resourceVersion } = metadata;
  await options.client.patch(
    plural,
    name,
    { metadata: { uid, resourceVersion }, status },
    { subresource: 'status' },
  );
}

/** The certificate gets only the names that were checked here, and none of the request's extensions. */
async function issue({ spec }: SigningRequest, { authority, now }: SignerOptions): Promise<string> {
  const { request, usages, expirationSeconds = MAX_SECONDS } = spec!;
  const other = usages.find((usage) => !USAGES.includes(usage));
  if (other !== undefined) throw new Error(`invalid usage for client certificate: ${other}`);
  if (!usages.includes('client auth'))
    throw new Error('missing required usage for client certificate: client auth');
  const pem = Buffer.from(request, 'base64').toString();
  const { commonNames, organizations: groups, publicKey } = await parseCertificateRequest(pem);
  const [name] = commonNames;
  if (!name || commonNames.length > 1)
    throw new Error('the subject must have one common name, which is the user');
  if (groups.includes(ADMINISTRATORS)) throw new Error(`the group ${ADMINISTRATORS} is not allowed`);
  const validForMs = Math.min(expirationSeconds, MAX_SECONDS) * 1_000;
  return signClientKey(
    authority(),
    { name, groups, now: now(), validForMs, backdateMs: REQUESTED_BACKDATE_MS },
    publicKey,
  );
}

// Connects a host to the application account as a user that a signing host has signed for one grant. The user's key
// exists only in this process.
import {
  type ApplicationLink,
  applicationInbox,
  type LinkRequest,
} from '../../messaging/application-account.ts';
import { openApplicationLink } from '../../messaging/nats/application-link.ts';
import { newUser } from '../../messaging/nats/trust.ts';
import type { World } from '../../messaging/ports.ts';
import { sha256 } from '../../messaging/system/digest.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { localServer } from '../connect.ts';
import type { Context } from '../context.ts';
import { requestSigner } from '../join/signer.ts';
import {
  type ApplicationRequest,
  publicConnection,
  SIGN_APPLICATION,
  type SignedApplication,
} from './application-signing.ts';

const NEEDS_SIGNER =
  'On your own NATS servers, use operator mode and start the hosts with --nats-account and --nats-signing-key';

/** `currentContext` is called for each connection, because members and the CA can change. */
export function applicationLinks(
  { bus, clock, random, trace }: World,
  currentContext: () => Promise<Context>,
): (request: LinkRequest) => Promise<ApplicationLink> {
  return async ({ name, grant, lifetimeMs }) => {
    const context = await currentContext();
    const { publicKey, seed } = newUser();
    const id = sha256(publicKey).slice(0, 12);
    const request: ApplicationRequest = {
      id,
      publicKey,
      expiresAt: clock.now() + lifetimeMs,
      grant,
      mayRespond: true,
    };
    const signed = await requestSigner({ bus, clock, context }, SIGN_APPLICATION, request).catch((cause) => {
      if (!hasCode(cause, 'UNAVAILABLE', 'SETUP')) throw cause;
      const text = `no host can sign a user of the application account. ${NEEDS_SIGNER}`;
      throw new TroupeError(cause.code, text, { cause });
    });
    const { servers, ca, tlsFirst } = publicConnection(context);
    const { certFile, keyFile } = context;
    return openApplicationLink({
      ...{ servers, ca, tlsFirst, certFile, keyFile, name, clock, random, trace },
      preferredServer: localServer(servers),
      signedUser: { jwt: (signed as SignedApplication).jwt, seed },
      inboxPrefix: applicationInbox(id),
    }).catch((cause) => {
      if (!hasCode(cause, 'UNAUTHORIZED')) throw cause;
      const fix = 'The key of --nats-signing-key must be a signing key of --nats-account, without a scope';
      throw new TroupeError('UNAUTHORIZED', `${cause.message}. ${fix}`, { cause });
    });
  };
}

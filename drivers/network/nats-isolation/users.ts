// The credentials that the proxy keeps for its pods, and the substitutes with which the pods log in to it.
import { type KeyObject, verify } from 'node:crypto';
import { lineOf } from '../../../messaging/nats/frames.ts';
import { ProtocolError } from '../../../messaging/nats/scanner.ts';
import {
  applicationJwt,
  claimsIn,
  credsText,
  readCreds,
  userKeysFromSeed,
} from '../../../messaging/nats/trust.ts';
import { derivedSeed, privateKeyOf, signNonce } from '../../../messaging/nats/user-key.ts';
import { orElse } from '../../../schemas/errors.ts';
import type { PodCredential } from '../../../schemas/protocols/nats-identity.ts';
import { type Grant, patternOf } from './rules.ts';

const CONNECT_OPTIONS = [
  'verbose',
  'pedantic',
  'name',
  'lang',
  'version',
  'protocol',
  'echo',
  'headers',
  'no_responders',
];

/** The last token of a pod's inbox prefix. A pod that 0.12 has started does not use it. */
const ACCOUNT_TOKEN = /(?<=^_INBOX\.[^.]+)\.[^.]+$/;

interface User {
  readonly pod: string;
  readonly grant: Grant;
  readonly jwt: string;
  readonly key: KeyObject;
  readonly substituteKey: KeyObject;
}

export class Users {
  /** By the public key of the substitute. */
  private readonly users = new Map<string, User>();

  /** Replaces the pod's previous credential, and resolves to the substitute, without servers. */
  async admit(pod: string, credential: PodCredential): Promise<Omit<PodCredential, 'servers'>> {
    const { inboxPrefix, lifetimeMs, actors, substituteSeed } = credential;
    this.forget(pod);
    const [creds, forActors] = await Promise.all([
      this.add(pod, credential, false),
      actors && this.add(pod, { ...actors, substituteSeed }, true),
    ]);
    return { creds, inboxPrefix, lifetimeMs, actors: actors && { ...actors, creds: forActors! } };
  }

  forget(pod: string): void {
    for (const [publicKey, user] of this.users) if (user.pod === pod) this.users.delete(publicKey);
  }

  /** Checks the options of a pod's CONNECT. `line` is the CONNECT for the server. */
  logIn(options: Record<string, unknown>, nonce: string): { pod: string; grant: Grant; line: Buffer } {
    const user = orElse(undefined, () => this.users.get(claimsIn(String(options.jwt)).sub));
    if (
      !user ||
      !verify(null, Buffer.from(nonce), user.substituteKey, Buffer.from(String(options.sig), 'base64'))
    )
      throw new ProtocolError('Authorization Violation');
    const kept = Object.fromEntries(CONNECT_OPTIONS.map((name) => [name, options[name]]));
    const line = lineOf('CONNECT', { ...kept, jwt: user.jwt, sig: signNonce(user.key, nonce) });
    return { pod: user.pod, grant: user.grant, line };
  }

  /** The substitute does not expire. Its key is derived, so that the next proxy accepts it too. */
  private async add(
    pod: string,
    { creds, inboxPrefix, substituteSeed }: Pick<PodCredential, 'creds' | 'inboxPrefix' | 'substituteSeed'>,
    isInboxOnly: boolean,
  ): Promise<string> {
    const { jwt, seed, name, account } = readCreds(creds, "the pod's credential");
    const { publicKey, seed: substitute } = userKeysFromSeed(
      derivedSeed('U', substituteSeed ?? seed, `substitute ${account}`),
      name,
    );
    const { pub, sub } = claimsIn(jwt).nats;
    this.users.set(publicKey, {
      pod,
      grant: {
        inbox: `${inboxPrefix.replace(ACCOUNT_TOKEN, '')}.`,
        publish: patternOf(pub?.allow),
        subscribe: patternOf(sub?.allow),
        isInboxOnly,
      },
      jwt,
      key: privateKeyOf(seed),
      substituteKey: privateKeyOf(substitute),
    });
    const permissions = { publish: [`${inboxPrefix}.>`], subscribe: [`${inboxPrefix}.>`] };
    const untrusted = { account, seed: derivedSeed('A', substitute, 'issuer') };
    return credsText(await applicationJwt(untrusted, { name, publicKey, permissions }), substitute);
  }
}

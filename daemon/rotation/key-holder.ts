// The part of a key rotation that runs on each host with the cluster's keys. `troupe keys` drives it with requests, and
// never sees a key: holders send the keyring to each other, encrypted for a one-time key.

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import type { Sealed } from '../../actors/cluster/joining/join-handler.ts';
import { keyHolderKey, keyHolderRecord } from '../../actors/cluster/joining/key-holder.ts';
import { type RevocationEntry, revocationsOf, revokedKey } from '../../actors/cluster/joining/revocation.ts';
import type { SigningOptions } from '../../actors/cluster/joining/signing-options.ts';
import { readPlainRecord, updatePlainRecord } from '../../actors/runtime/index.ts';
import { asTroupeError, decode, decodeReply, encode, respondError } from '../../messaging/envelope.ts';
import { newSealKey, sealText } from '../../messaging/nats/trust.ts';
import { writeDurably } from '../../messaging/nats-server/durable-file.ts';
import type { Message, Subscription } from '../../messaging/ports.ts';
import { exponential, keepRunning } from '../../messaging/retry.ts';
import { serialQueue } from '../../messaging/serial-queue.ts';
import { sha256 } from '../../messaging/system/digest.ts';
import { sleepOnEitherClock } from '../../messaging/wall-clock.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { readMembership } from '../members/list.ts';
import { readSeeds, serverPaths } from '../nats-server/index.ts';
import type { Keyring, KeyringKey } from '../nats-server/keyring.ts';
import { parseCertificates, type Validity, validityOf } from '../nats-server/pem.ts';
import { readAuthority } from '../nats-server/trust-files.ts';
import { type StateDirectory, statePaths } from '../state/state-directory.ts';
import { checkedPath } from '../store/private-store.ts';
import { certificateWarnings, credentialWarnings } from './expiry.ts';
import { advanceKeyring } from './keyring-steps.ts';
import { applyNatsAuthority, reissueCredentials, selfIssuedCredentials } from './local-files.ts';
import {
  checkRestarted,
  checkSupervised,
  hasOutdatedOperator,
  localServerPid,
  ownsServer,
  terminateServer,
} from './local-server.ts';

const EXPORT_TIMEOUT_MS = 5_000;
const EXPIRY_CHECK_MS = 86_400_000;
/** Lets the reply leave through the server before it is terminated. */
const RESTART_DELAY_MS = 200;
const KEYS: readonly string[] = ['api-ca', 'nats-ca', 'nats'] satisfies KeyringKey[];

export interface KeyHolderOptions extends Omit<SigningOptions, 'sign' | 'servers'> {
  readonly cluster: string;
  readonly directory: string;
  readonly reloadGateway: () => Promise<void>;
}

export interface HolderStatus extends Pick<Keyring, 'rotations'> {
  readonly host: string;
  readonly version: number;
  /** Identifies the keyring without revealing it. */
  readonly digest: string;
  readonly ownsServer: boolean;
  /** The names in this computer's copy of the member list. */
  readonly members: readonly string[];
  readonly needsRestart: boolean;
  readonly serverPid?: number;
  readonly hasNatsCaKey: boolean;
  readonly natsCa?: Validity;
  readonly serverCertificate?: Validity;
}

/** The body of each verb. All but `export` reply with the holder's status. */
export interface HolderRequests {
  readonly status: object;
  /** Moves a key to its next stage, if the keyring still has this version. */
  readonly advance: { readonly key: KeyringKey; readonly version: number };
  readonly export: { readonly sealTo: string };
  /** Copies the keyring of that host if it is newer, and applies it. */
  readonly sync: { readonly from: string };
  /** Replaces this computer's revoked credentials. */
  readonly reissue: object;
  /** Sends the account JWTs to the NATS servers. */
  readonly publish: object;
  /** Restarts the NATS server if its operator is outdated. */
  readonly restart: object;
  /** Fails until the NATS server that had this process ID has been replaced. */
  readonly restarted: { readonly pid?: number };
}

type Handlers = { readonly [Verb in keyof HolderRequests]: (body: HolderRequests[Verb]) => Promise<unknown> };

export class KeyHolder {
  readonly #options: KeyHolderOptions;
  readonly #paths: StateDirectory;
  readonly #subscriptions: readonly Subscription[];
  readonly #stopping = new AbortController();
  readonly #inTurn = serialQueue();
  #appliedDigest: string | undefined;
  #appliedNatsCa: string | undefined;
  #lastAdvance: string | undefined;

  constructor(options: KeyHolderOptions) {
    this.#options = options;
    this.#paths = statePaths(options.directory);
    const { bus, subjects, host } = options;
    const change = (work: () => Promise<unknown>) => this.#inTurn(work).then(() => this.#status());
    const handlers: Handlers = {
      status: () => this.#status(),
      export: async ({ sealTo }) => sealText(JSON.stringify(this.#keyring()), sealTo),
      advance: (body) => change(() => this.#advance(body)),
      sync: ({ from }) => change(() => this.#sync(from)),
      reissue: () => change(() => this.#reissue().then(options.reloadGateway)),
      publish: () => change(async () => options.publishRevocations(await this.#revocations())),
      restart: () => change(() => this.#restart()),
      restarted: ({ pid }) => checkRestarted(this.#paths, pid).then(() => this.#status()),
    };
    this.#subscriptions = Object.entries(handlers).map(([verb, handle]) =>
      bus.subscribe(subjects.keyHolder(host, verb), (message) => void serve(message, handle).catch(() => {})),
    );
    void this.#run();
  }

  stop(): void {
    this.#stopping.abort();
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
  }

  /** Registers this holder, and then logs what expires soon, once a day. */
  async #run(): Promise<void> {
    const { bucket, clock, trace } = this.#options;
    const { signal } = this.#stopping;
    const onError = (error: unknown) =>
      trace.log('warn', "failed to check the cluster's credentials", { message: (error as Error).message });
    let isRegistered = false;
    await keepRunning({ clock, delayMs: exponential(500, 60_000), onError }, signal, async (progressed) => {
      if (!isRegistered) await this.#inTurn(() => this.#reissue());
      isRegistered = true;
      while (!signal.aborted) {
        const certificates = certificateWarnings([await this.#status()], clock.now());
        for (const { found, cure } of [...certificates, ...(await credentialWarnings(bucket, clock.now()))])
          trace.log('warn', found, { cure });
        progressed();
        await sleepOnEitherClock(clock, EXPIRY_CHECK_MS, signal);
      }
    });
  }

  #keyring(): Keyring {
    return readSeeds(this.#paths.nats)!;
  }

  #save(keyring: Keyring): Promise<void> {
    return writeDurably(serverPaths(this.#paths.nats).seeds, `${JSON.stringify(keyring, null, 2)}\n`);
  }

  async #revocations(): Promise<readonly RevocationEntry[]> {
    return revocationsOf((await readPlainRecord(this.#options.bucket, revokedKey))?.record);
  }

  async #status(): Promise<HolderStatus> {
    const paths = this.#paths;
    const server = serverPaths(paths.nats);
    const keyring = this.#keyring();
    const validity = (file: string) =>
      existsSync(file)
        ? parseCertificates(readFileSync(file, 'utf8')).map((one) => validityOf(one))[0]
        : undefined;
    return {
      host: this.#options.host,
      version: keyring.version ?? 0,
      digest: sha256(JSON.stringify(keyring)),
      rotations: keyring.rotations,
      ownsServer: ownsServer(paths),
      members: readMembership(paths.nats)?.list.members.map(({ name }) => name) ?? [],
      needsRestart: await hasOutdatedOperator(paths, this.#options.cluster),
      serverPid: localServerPid(paths),
      hasNatsCaKey: readAuthority(server) !== undefined,
      natsCa: validity(server.authority),
      serverCertificate: validity(server.certificate),
    };
  }

  async #advance({ key, version }: HolderRequests['advance']): Promise<void> {
    const { cluster, clock, trace } = this.#options;
    const keyring = this.#keyring();
    if (!KEYS.includes(key)) throw new TroupeError('BAD_REQUEST', `key: must be one of ${KEYS.join(', ')}`);
    // A retry after a lost reply.
    if (this.#lastAdvance === `${key} ${version}`) return;
    if ((keyring.version ?? 0) !== version)
      throw new TroupeError('CONFLICT', 'the keys changed during this command: run it again');
    const natsCa = readAuthority(serverPaths(this.#paths.nats));
    const context = { cluster, now: clock.now(), natsCa, ownsServers: ownsServer(this.#paths) };
    const next = await advanceKeyring(keyring, key, context);
    await this.#save(next);
    this.#lastAdvance = `${key} ${version}`;
    trace.log('info', `the key "${key}" is now ${next.rotations?.[key]?.stage}`, { version: next.version });
  }

  async #sync(from: string): Promise<void> {
    const { bus, subjects, host, cluster, clock, reloadGateway } = this.#options;
    if (from !== host) {
      const seal = newSealKey();
      const [subject, body] = [subjects.keyHolder(from, 'export'), encode({ sealTo: seal.publicKey })];
      const { text, by } = decodeReply(
        await bus.request(subject, body, { timeoutMs: EXPORT_TIMEOUT_MS }),
      ) as Sealed;
      const theirs = JSON.parse(seal.open(text, by)) as Keyring;
      if ((theirs.version ?? 0) > (this.#keyring().version ?? 0)) await this.#save(theirs);
    }
    // On a busy computer, retries would otherwise queue up faster than they are served.
    const digest = sha256(JSON.stringify(this.#keyring()));
    if (digest === this.#appliedDigest) return;
    // A reload disconnects some clients, so only a new authority causes one.
    const natsCa = JSON.stringify(this.#keyring().natsCa);
    if (natsCa !== this.#appliedNatsCa) await applyNatsAuthority(this.#paths, cluster, clock.now());
    this.#appliedNatsCa = natsCa;
    await this.#reissue();
    await reloadGateway();
    this.#appliedDigest = digest;
  }

  async #reissue(): Promise<void> {
    const { bucket, cluster, host } = this.#options;
    const revoked = new Set((await this.#revocations()).map(({ publicKey }) => publicKey));
    await reissueCredentials(this.#paths, cluster, revoked);
    const credentials = selfIssuedCredentials(this.#paths).map(({ role, name, publicKey, issuedAt }) => {
      return { role, name, publicKey, issuedAt };
    });
    await updatePlainRecord(bucket, keyHolderKey(host), () => keyHolderRecord({ host, credentials }));
  }

  async #restart(): Promise<void> {
    const { cluster, clock, trace } = this.#options;
    const pid = localServerPid(this.#paths);
    if (pid === undefined || !(await hasOutdatedOperator(this.#paths, cluster))) return;
    checkSupervised(this.#paths);
    trace.log('info', 'restarting nats-server with the new operator', { pid });
    // The store was just in use, so the supervisor can skip its damage check.
    writeFileSync(checkedPath(this.#paths.nats), '', { mode: 0o600 });
    clock.after(RESTART_DELAY_MS, () => void terminateServer(this.#paths, pid, clock));
  }
}

async function serve(message: Message, handle: (body: never) => Promise<unknown>): Promise<void> {
  // A reply that a less privileged user directed to this subject has no reply subject of its own.
  if (message.reply === undefined) return;
  try {
    message.respond(encode(await handle((decode(message.data) ?? {}) as never)));
  } catch (error) {
    respondError(message, asTroupeError(error));
  }
}

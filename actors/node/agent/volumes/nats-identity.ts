// The NATS identity of one pod: requests its credential, keeps the files up to date on tmpfs, and provides the mount
// and the variables of its containers.
import { encode } from '../../../../messaging/envelope.ts';
import type { Subscription, Timer } from '../../../../messaging/ports.ts';
import { afterEitherClock } from '../../../../messaging/wall-clock.ts';
import { backOff } from '../../../../schemas/back-off.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import {
  ACTORS_CONTEXT,
  type ActorsContext,
  HAS_NATS_IDENTITY,
  type PodContext,
  type PodCredential,
  type PodCredentialRequest,
} from '../../../../schemas/protocols/nats-identity.ts';
import type { Mount } from '../../ports/runtime.ts';
import type { VolumeFile } from '../../ports/volumes.ts';
import { ConfigProblem } from '../container/security.ts';
import { NatsReconnects } from './nats-reconnects.ts';
import type { PodVolumesOptions } from './options.ts';
import { tokenAccess } from './payload.ts';
import { memoryFolder } from './sources.ts';

/** Not below `/run/secrets`, which containers often mount read-only. */
const MOUNT_PATH = '/var/run/troupe.dev/nats';
/** A client gets at least the other half of the lifetime, and so does an outage of the signing hosts. */
const RENEW_AT = 0.5;
const RETRY_FIRST_MS = 500;
const RETRY_MAX_MS = 30_000;
const KEPT_FILE = 'credential.json';
const PUBLIC_MODE = 0o644;
const NO_SIGNER = 'no host with a signing key responds (on your own NATS servers, see --nats-signing-key)';

type Variables = ReadonlyMap<string, string>;

export class PodNatsIdentity {
  private readonly options: PodVolumesOptions;
  private readonly reconnects: NatsReconnects;
  /** Undefined until the files exist. Empty if the pod's account no longer declares an identity. */
  private current: Variables | undefined;
  /** Renewals run in order, so that an older credential cannot replace a newer one. */
  private renewing: Promise<unknown> = Promise.resolve();
  /** The renewal that has not begun yet. A host repeats its notification until it has issued the credential. */
  private waiting: Promise<Variables> | undefined;
  private restored = Promise.resolve();
  private subscription: Subscription | undefined;
  private timer: Timer | undefined;
  private failures = 0;
  private isStopped = false;

  constructor(options: PodVolumesOptions) {
    this.options = options;
    this.reconnects = new NatsReconnects(options, () => this.renewInBackground());
  }

  /** Resolves once the files exist. Undefined if the pod has no identity. Errors: a `ConfigProblem`. */
  variables(): Promise<Variables> | undefined {
    const { declaration } = this;
    if (declaration === undefined) return undefined;
    const variables = this.restored.then(() => (this.current?.size ? this.current : this.renew()));
    return declaration === 'true' ? variables : variables.catch(() => new Map());
  }

  /** The mount for a container with these other mounts. A container's own mount at the path takes precedence. */
  mountsBeside(others: readonly Mount[]): Mount[] {
    if (!this.current?.size || others.some(({ containerPath }) => containerPath === MOUNT_PATH)) return [];
    const hostPath = this.options.node.volumes.absolute(this.folder);
    return [{ containerPath: MOUNT_PATH, hostPath, readonly: true, propagation: 'private' }];
  }

  /** Takes over the files of a previous agent, so that containers can restart while no host responds. */
  resume(): void {
    if (this.declaration === undefined) return;
    const { volumes, natsIdentities } = this.options.node;
    const read = async (name: string, folder = this.folder) => {
      const stored = await volumes.readMachine(volumes.absolute(`${folder}/${name}`));
      return stored && JSON.parse(new TextDecoder().decode(stored));
    };
    const restore = async () => {
      const [context, actors] = [await read('context.json'), await read('actors.json')];
      if (context) this.current ??= variablesOf({ context, actors });
      const kept = await read(KEPT_FILE, this.keptFolder);
      if (kept && !this.isStopped) await natsIdentities!.relay.isolate?.(this.uid, kept);
    };
    // A file that cannot be read is replaced by the renewal.
    this.restored = restore()
      .catch(() => {})
      .then(() => {
        if (this.current) this.renewInBackground();
      });
  }

  stop(): void {
    this.isStopped = true;
    this.timer?.cancel();
    this.reconnects.stop();
    this.subscription?.unsubscribe();
    this.options.node.natsIdentities?.relay.release?.(this.uid);
  }

  private get uid(): string {
    return this.options.pod().metadata.uid!;
  }

  private get declaration(): string | undefined {
    const { node, pod } = this.options;
    return node.natsIdentities && pod().metadata.annotations?.[HAS_NATS_IDENTITY];
  }

  /** No volume can have this name. */
  private get folder(): string {
    return `${memoryFolder(this.uid)}/nats.identity`;
  }

  /** Holds the credential of an isolated pod for the next agent. No container mounts it. */
  private get keptFolder(): string {
    return `${memoryFolder(this.uid)}/nats.isolated`;
  }

  private renewInBackground(): void {
    if (this.waiting) return;
    this.renew().catch(({ message }: Error) => {
      if (this.isStopped) return;
      this.options.recordEvent('Warning', 'FailedNatsCredential', message);
      this.renewAfter(backOff(this.failures++, RETRY_FIRST_MS, RETRY_MAX_MS));
    });
  }

  private renewAfter(delayMs: number): void {
    this.timer?.cancel();
    if (!this.isStopped)
      this.timer = afterEitherClock(this.options.node.clock, delayMs, () => this.renewInBackground());
  }

  private renew(): Promise<Variables> {
    if (this.waiting) return this.waiting;
    const renewed = this.renewing
      .then(() => {
        this.waiting = undefined;
        return this.request();
      })
      .catch((error: Error) => {
        const hasNoSigner = hasCode(error, 'UNAVAILABLE') && error.details.noResponders;
        throw new ConfigProblem(`cannot get a NATS credential: ${hasNoSigner ? NO_SIGNER : error.message}`);
      });
    this.waiting = renewed;
    this.renewing = renewed.catch(() => {});
    return renewed;
  }

  private async request(): Promise<Variables> {
    if (this.isStopped) return new Map();
    const { node, pod } = this.options;
    const { client, bus } = node.natsIdentities!;
    const { namespace = 'default', name, uid = '' } = pod().metadata;
    const changed = client.subjects.podCredentialChanged(node.node, uid);
    this.subscription ??= bus.subscribe(changed, () => this.renewInBackground());
    const { credential, isSaved } = await this.fetch({ namespace, name, uid });
    this.failures = 0;
    if (!credential) {
      // The account may declare an identity again while containers have the files mounted.
      if (this.current) this.renewAfter(RETRY_MAX_MS);
      this.current &&= new Map();
      return new Map();
    }
    if (this.isStopped) return new Map();
    const given = await this.forPod(credential);
    if (this.isStopped) return new Map();
    const group = pod().spec?.securityContext?.fsGroup;
    const contexts = contextsOf(given, namespace);
    await node.volumes.makeDirectory(this.folder, { mode: 0o755, group });
    const write = async () =>
      void (await node.volumes.publish(this.folder, this.filesOf(given, contexts), group));
    // The proxy announces no servers to an isolated pod.
    const servers = [...given.servers, ...((!credential.isIsolated && credential.advertised) || [])];
    if (this.current) await this.reconnects.replace(credential, servers, write);
    else await write().then(() => this.reconnects.start(credential, isSaved));
    this.renewAfter(isSaved ? RETRY_FIRST_MS : credential.lifetimeMs * RENEW_AT);
    this.current = variablesOf(contexts);
    return this.current;
  }

  /** The credential and the addresses that the pod gets. */
  private async forPod(credential: PodCredential): Promise<PodCredential> {
    const { volumes, natsIdentities } = this.options.node;
    const { relay } = natsIdentities!;
    if (!credential.isIsolated) {
      // The pod may have been isolated before.
      relay.release?.(this.uid);
      if (this.current) await volumes.remove(this.keptFolder);
      const servers = await Promise.all(credential.servers.map((url) => relay.urlForPods(url)));
      return { ...credential, servers };
    }
    const substitute = await relay.isolate!(this.uid, credential);
    if (this.isStopped) return substitute;
    await volumes.makeDirectory(this.keptFolder, { mode: 0o700 });
    await volumes.publish(
      this.keptFolder,
      new Map([[KEPT_FILE, { content: encode(credential), mode: 0o600 }]]),
    );
    return substitute;
  }

  /** A pod that has no files yet, as after a reboot, gets its saved credential if no host responds. */
  private async fetch(pod: PodCredentialRequest): Promise<{ credential?: PodCredential; isSaved?: boolean }> {
    const { node, lastKnown } = this.options;
    const id = { plural: 'credentials', name: 'nats' } as const;
    try {
      const { client, relay } = node.natsIdentities!;
      const support = {
        ...this.reconnects.support(Boolean(this.current)),
        canIsolate: relay.isolate !== undefined,
      };
      const { credential } = await client.podCredential({ ...pod, ...support });
      await lastKnown.save(id, credential);
      return { credential };
    } catch (error) {
      if (this.current || !node.secretsOnDisk) throw error;
      return { credential: await lastKnown.recover<PodCredential>(id, error), isSaved: true };
    }
  }

  private filesOf({ creds, ca, actors }: PodCredential, contexts: Contexts): Map<string, VolumeFile> {
    const file = (text: string) => ({ content: new TextEncoder().encode(text), mode: PUBLIC_MODE });
    const secret = (text: string) => ({ ...file(text), ...tokenAccess(this.options.pod()) });
    const json = (value: unknown) => file(`${JSON.stringify(value, null, 2)}\n`);
    const files = new Map<string, VolumeFile>([
      ['user.creds', secret(creds)],
      ['context.json', json(contexts.context)],
    ]);
    if (actors) files.set('actors.creds', secret(actors.creds)).set('actors.json', json(contexts.actors));
    return ca ? files.set('ca.pem', file(ca)) : files;
  }
}

interface Contexts {
  readonly context: PodContext;
  readonly actors?: ActorsContext;
}

function contextsOf(
  { servers, ca, tlsFirst, inboxPrefix, actors }: PodCredential,
  namespace: string,
): Contexts {
  const paths = { creds: `${MOUNT_PATH}/user.creds`, ca: ca && `${MOUNT_PATH}/ca.pem` };
  const context = { url: servers.join(','), ...paths, inbox_prefix: inboxPrefix, tls_first: tlsFirst };
  if (!actors) return { context };
  const { cluster, subject, inboxPrefix: inbox_prefix } = actors;
  const creds = `${MOUNT_PATH}/actors.creds`;
  return { context, actors: { ...context, creds, inbox_prefix, cluster, namespace, subject } };
}

function variablesOf({ context: { url, creds, ca, inbox_prefix }, actors }: Contexts): Variables {
  const variables = new Map([
    ['NATS_URL', url],
    ['NATS_CREDS', creds],
    ['NATS_INBOX_PREFIX', inbox_prefix],
    ['NATS_CONTEXT', `${MOUNT_PATH}/context.json`],
  ]);
  if (actors) variables.set(ACTORS_CONTEXT, `${MOUNT_PATH}/actors.json`);
  return ca ? variables.set('NATS_CA', ca) : variables;
}

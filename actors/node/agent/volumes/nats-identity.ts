// The NATS identity of one pod: requests its credential, keeps the files up to date on tmpfs, and provides the mount
// and the variables of its containers. Those have the pod's address for NATS, so a pod that has its files stays
// isolated, or stays without the proxy, whatever its account declares later.
import { encode } from '../../../../messaging/envelope.ts';
import type { Timer } from '../../../../messaging/ports.ts';
import { afterEitherClock } from '../../../../messaging/wall-clock.ts';
import { ISOLATED_ANNOTATION } from '../../../../schemas/access/nats-grant.ts';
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
import { type InUse, NatsReconnects } from './nats-reconnects.ts';
import type { PodVolumesOptions } from './options.ts';
import { tokenAccess } from './payload.ts';
import { memoryFolder } from './sources.ts';

/** Not below `/run/secrets`, which containers often mount read-only. */
const MOUNT_PATH = '/var/run/troupe.dev/nats';
const RETRY_FIRST_MS = 500;
const RETRY_MAX_MS = 30_000;
const KEPT_FILE = 'credential.json';
const STATE_FILE = 'state.json';
const PUBLIC_MODE = 0o644;
const NO_SIGNER = 'no host with a signing key responds (on your own NATS servers, see --nats-signing-key)';
const EXEMPT = `an administrator can exempt its ServiceAccount with the annotation ${ISOLATED_ANNOTATION}: "false"`;

type Variables = ReadonlyMap<string, string>;
/** What a running container knows of the servers. */
type Address = Pick<PodContext, 'url' | 'ca'>;

/** What the next agent takes over, besides the credential of an isolated pod. */
interface KeptState {
  readonly credential?: InUse;
  /** COMPAT(0.12.0): its name for `credential`. Without it, its agent writes the substitute that its proxy accepts. */
  readonly inUse?: InUse;
  readonly address?: Address;
}

/** `due`: half of the lifetime has passed. `change`: a host has reported one. `check`: the servers may have moved. */
type Cause = 'due' | 'change' | 'check';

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
  /** Whether a host has issued a credential, which shows that the account has an identity. */
  private isDeclared = false;
  /** Undefined until the files exist. */
  isIsolated: boolean | undefined;
  private address: Address | undefined;
  /** The real credential of an isolated pod. */
  private kept: PodCredential | undefined;
  /** Whether the pod has an Event that says that its account now declares the other way to connect. */
  private hasReportedDifference = false;
  private unsubscribes: (() => void)[] | undefined;
  private timer: Timer | undefined;
  private failures = 0;
  private isStopped = false;

  constructor(options: PodVolumesOptions) {
    this.options = options;
    this.reconnects = new NatsReconnects(options, {
      onUnable: () => this.renewInBackground('change'),
      onClosed: () => (this.renewing = this.renewing.then(() => this.keep()).catch(() => {})),
    });
  }

  /** Resolves once the files exist. Undefined if the pod has no identity. Errors: a `ConfigProblem`. */
  variables(): Promise<Variables> | undefined {
    const { declaration } = this;
    if (declaration === undefined) return undefined;
    const variables = this.restored.then(() => (this.current?.size ? this.current : this.renew('change')));
    if (declaration === 'true') return variables;
    return variables.catch((error) => (this.isDeclared ? Promise.reject(error) : new Map()));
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
      if (!context) return;
      this.current ??= variablesOf({ context, actors });
      this.kept = await read(KEPT_FILE, this.keptFolder);
      this.isIsolated = Boolean(this.kept);
      const state: KeptState | undefined = await read(STATE_FILE, this.keptFolder);
      this.address = state?.address ?? { url: context.url, ca: context.ca };
      this.reconnects.resume(state?.credential ?? state?.inUse ?? {});
      if (this.kept && !this.isStopped) await natsIdentities!.relay.isolate?.(this.uid, this.kept, true);
    };
    // A file that cannot be read is replaced by the renewal.
    this.restored = restore()
      .catch(() => {})
      .then(() => {
        if (this.current) this.renewInBackground('check');
      });
  }

  /** With `leavesPod`, the proxy keeps serving the pod until the next agent takes over. */
  stop({ leavesPod = false } = {}): void {
    if (this.isStopped) return;
    this.isStopped = true;
    this.timer?.cancel();
    this.reconnects.stop();
    for (const unsubscribe of this.unsubscribes ?? []) unsubscribe();
    if (!leavesPod) this.options.node.natsIdentities?.relay.release?.(this.uid);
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

  /** Holds the state and the credential of an isolated pod for the next agent. No container mounts it. */
  private get keptFolder(): string {
    return `${memoryFolder(this.uid)}/nats.isolated`;
  }

  private renewInBackground(cause: Cause): void {
    if (this.waiting) return;
    this.renew(cause).catch(({ message }: Error) => {
      if (this.isStopped) return;
      // Hosts often start after the agent, which does no harm to a credential that is not due.
      if (cause !== 'check' || this.reconnects.untilRenewalMs === 0)
        this.options.recordEvent('Warning', 'FailedNatsCredential', message);
      this.renewAfter(backOff(this.failures++, RETRY_FIRST_MS, RETRY_MAX_MS), cause);
    });
  }

  private renewAfter(delayMs: number, cause: Cause): void {
    this.timer?.cancel();
    if (!this.isStopped)
      this.timer = afterEitherClock(this.options.node.clock, delayMs, () => this.renewInBackground(cause));
  }

  private renew(cause: Cause): Promise<Variables> {
    if (this.waiting) return this.waiting;
    const renewed = this.renewing
      .then(() => {
        this.waiting = undefined;
        return this.request(cause);
      })
      .catch((error: Error) => {
        const hasNoSigner = hasCode(error, 'UNAVAILABLE') && error.details.noResponders;
        throw new ConfigProblem(`cannot get a NATS credential: ${hasNoSigner ? NO_SIGNER : error.message}`);
      });
    this.waiting = renewed;
    this.renewing = renewed.catch(() => {});
    return renewed;
  }

  private subscribe(): (() => void)[] {
    const { node, recordEvent } = this.options;
    const { client, bus, relay } = node.natsIdentities!;
    const changed = client.subjects.podCredentialChanged(node.node, this.uid);
    const changes = bus.subscribe(changed, () => this.renewInBackground('change'));
    const offFailure = relay.onProxyFailure?.((reason) => {
      if (!this.isIsolated) return;
      recordEvent('Warning', 'NatsProxyFailed', `The connections to NATS are lost: ${reason}`);
      // This fails, and so keeps reporting, for as long as there is no proxy.
      this.renewInBackground('change');
    });
    let refusal: string | undefined;
    // An Event travels over NATS too, and would be dropped while that is down.
    const recordRefusal = () => {
      if (refusal === undefined || bus.status !== 'connected') return;
      recordEvent('Warning', 'NatsConnectionRefused', `A connection to NATS was refused: ${refusal}`);
      refusal = undefined;
    };
    const offRefusal = relay.onRefusal?.(({ source, reason }) => {
      if (this.options.sandbox()?.ips.includes(source)) refusal = reason;
      recordRefusal();
    });
    const offStatus = bus.onStatus((status) => {
      recordRefusal();
      if (status === 'connected' && this.current?.size) this.renewInBackground('check');
    });
    return [() => changes.unsubscribe(), () => offFailure?.(), () => offRefusal?.(), offStatus];
  }

  private async request(cause: Cause): Promise<Variables> {
    if (this.isStopped) return new Map();
    const { namespace = 'default', name, uid = '' } = this.options.pod().metadata;
    this.unsubscribes ??= this.subscribe();
    const { credential, isSaved } = await this.fetch({ namespace, name, uid });
    this.isDeclared = credential !== undefined;
    if (!credential) {
      // The account may declare an identity again while containers have the files mounted.
      if (this.current) this.renewAfter(RETRY_MAX_MS, 'change');
      this.current &&= new Map();
      this.failures = 0;
      return new Map();
    }
    if (this.isStopped) return new Map();
    const isIsolated = this.isIsolated ?? credential.isIsolated === true;
    const given = await (isIsolated ? this.isolate(credential, isSaved) : this.direct(credential));
    if (this.isStopped) return new Map();
    const contexts = contextsOf(given, namespace);
    this.kept = isIsolated ? credential : undefined;
    this.address ??= { url: contexts.context.url, ca: contexts.context.ca };
    const write = () => this.write(given, contexts);
    // The proxy announces no servers to an isolated pod.
    const servers = [...given.servers, ...((!isIsolated && credential.advertised) || [])];
    const isFirst = !this.current;
    if (isFirst) {
      this.reconnects.start(credential, isSaved);
      // The next agent takes a pod that has files and no kept credential as one without the proxy.
      await this.keep().then(write);
    } else if (!this.current!.size || !this.reconnects.keeps(credential, cause === 'due'))
      await this.reconnects.replace(credential, servers, write);
    // The substitute is still the same, and Troupe's own client would move to new connections for new files.
    else if (!isIsolated) await write();
    this.isIsolated = isIsolated;
    this.current = variablesOf(contexts);
    if (!isFirst) {
      this.reportDifference(credential);
      await this.followAddress(contexts.context);
      await this.keep();
    }
    this.failures = 0;
    this.renewAfter(isSaved ? RETRY_FIRST_MS : this.reconnects.untilRenewalMs, 'due');
    return this.current;
  }

  /** Resolves to the substitute, with the address of the proxy. */
  private async isolate(credential: PodCredential, isSaved?: boolean): Promise<PodCredential> {
    const { relay } = this.options.node.natsIdentities!;
    try {
      if (!relay.isolate) throw new Error('this node has no NATS proxy');
      return await relay.isolate(this.uid, credential, isSaved);
    } catch (cause) {
      if (this.isIsolated) throw cause;
      throw new Error(`the pod is isolated, and ${(cause as Error).message}. Otherwise, ${EXEMPT}`, {
        cause,
      });
    }
  }

  private async direct(credential: PodCredential): Promise<PodCredential> {
    const { relay } = this.options.node.natsIdentities!;
    // The pod may have waited for the proxy before its account was exempted.
    relay.release?.(this.uid);
    return {
      ...credential,
      servers: await Promise.all(credential.servers.map((url) => relay.urlForPods(url))),
    };
  }

  private reportDifference({ isIsolated = false }: PodCredential): void {
    const differs = isIsolated !== this.isIsolated;
    if (differs && !this.hasReportedDifference) {
      const { recordEvent } = this.options;
      const text = (state: string) => `The pod ${state} until it is replaced`;
      if (isIsolated)
        recordEvent('Warning', 'NotIsolated', text('started without the NATS proxy, and is not isolated'));
      else recordEvent('Normal', 'StillIsolated', text('started with the NATS proxy, and stays isolated'));
    }
    this.hasReportedDifference = differs;
  }

  /** Restarts the containers if the address in their variables no longer works. */
  private async followAddress({ url, ca }: Address): Promise<void> {
    const { node, pod, recordEvent } = this.options;
    const before = this.address!;
    const urls = before.url.split(',');
    const isListed = url.split(',').some((one) => urls.includes(one));
    if (before.ca === ca && (isListed || ((await node.natsIdentities!.relay.isReachable?.(urls)) ?? true)))
      return;
    if (this.isStopped) return;
    const runsOnce = pod().spec!.restartPolicy === 'Never';
    const change = before.url === url ? 'has other TLS settings' : `has moved from ${before.url} to ${url}`;
    const result = runsOnce ? 'replace the pod, whose restartPolicy is Never' : 'restarting the containers';
    recordEvent(runsOnce ? 'Warning' : 'Normal', 'NatsAddressChanged', `NATS ${change}: ${result}`);
    if (runsOnce) return;
    this.options.restartContainers();
    this.address = { url, ca };
  }

  private async write(given: PodCredential, contexts: Contexts): Promise<void> {
    const { volumes } = this.options.node;
    const group = this.options.pod().spec?.securityContext?.fsGroup;
    if (this.isStopped) return;
    await volumes.makeDirectory(this.folder, { mode: 0o755, group });
    await volumes.publish(this.folder, this.filesOf(given, contexts), group);
  }

  private async keep(): Promise<void> {
    if (this.isStopped) return;
    const { volumes } = this.options.node;
    const file = (value: unknown) => ({ content: encode(value), mode: 0o600 });
    const state: KeptState = { credential: this.reconnects.inUse, address: this.address };
    const files = new Map([[STATE_FILE, file(state)]]);
    if (this.kept) files.set(KEPT_FILE, file(this.kept));
    await volumes.makeDirectory(this.keptFolder, { mode: 0o700 });
    await volumes.publish(this.keptFolder, files);
  }

  /** A pod that has no files yet, as after a reboot, gets its saved credential if no host responds. */
  private async fetch(pod: PodCredentialRequest): Promise<{ credential?: PodCredential; isSaved?: boolean }> {
    const { node, lastKnown } = this.options;
    const id = { plural: 'credentials', name: 'nats' } as const;
    try {
      const support = {
        ...this.reconnects.support(Boolean(this.current)),
        // COMPAT(0.12.0): its hosts isolate no pod without these two.
        canIsolate: true,
        keepsIsolation: true,
        keepsSubstitute: true,
        isDirect: Boolean(this.current) && !this.isIsolated,
      };
      const { credential } = await node.natsIdentities!.client.podCredential({ ...pod, ...support });
      await lastKnown.save(id, credential);
      // An isolated pod keeps its first substitute, so that its program need not read the file again.
      const substituteSeed = this.kept?.substituteSeed ?? credential?.substituteSeed;
      return { credential: credential && { ...credential, substituteSeed } };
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

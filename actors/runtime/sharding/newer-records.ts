// Keeps a host from running a store that a newer release has written. It could not run the actors of those records,
// and it would misread them, for example as pods that hold no address. During a rolling upgrade it may still start
// beside a host that can read them, because that host then takes all shards.
import type { Clock, Trace } from '../../../messaging/ports.ts';
import { poll } from '../../../messaging/retry.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { StoredVersions } from '../store/record/versions.ts';
import type { HostMembership } from './host-membership.ts';

const POLL_MS = 100;

export interface NewerRecordsOptions {
  readonly clock: Clock;
  readonly trace: Trace;
  readonly limits: { readonly leaseMs: number };
  readonly hosts: HostMembership;
  readonly versions: StoredVersions;
  readonly host: string;
  readonly shardGroup: string | undefined;
}

export class NewerRecords {
  private readonly options: NewerRecordsOptions;
  private hasLogged = false;

  constructor(options: NewerRecordsOptions) {
    this.options = options;
  }

  /** The hosts that can read every stored version. If none can, all of them, so that requests get an error. */
  capableHosts(serving: readonly string[]): readonly string[] {
    const capable = serving.filter((host) => !this.unreadableBy(host));
    const refusal = capable.length === 0 && serving.length > 0 && this.refusal();
    if (refusal && !this.hasLogged) this.options.trace.log('error', refusal.message);
    this.hasLogged = Boolean(refusal);
    return capable.length > 0 ? capable : serving;
  }

  /** Returns a promise only if this host cannot read the store. Errors: `SETUP` if no running host can. */
  check(): Promise<void> | undefined {
    const { clock, limits, hosts } = this.options;
    const refusal = this.refusal();
    if (!refusal) return undefined;
    const hasCapableHost = () => hosts.serving().some((host) => !this.unreadableBy(host));
    return poll({ clock, delayMs: POLL_MS, withinMs: limits.leaseMs }, undefined, hasCapableHost).then(
      (found) => {
        if (!found) throw refusal;
      },
    );
  }

  /** The releases of a user's kind are checked before its host starts. */
  private refusal(): TroupeError | undefined {
    const newer = this.options.shardGroup ? undefined : this.unreadableBy(this.options.host);
    if (!newer) return undefined;
    const { plural, version, readable } = newer;
    const found = `${plural} are stored in version ${version}, and this release reads up to ${readable}`;
    const remedy = 'Run the newer release again. To downgrade, restore a backup from before the upgrade';
    return new TroupeError('SETUP', `a newer release of Troupe has written this store: ${found}. ${remedy}`);
  }

  private unreadableBy(host: string) {
    return this.options.versions.firstUnreadable(this.options.hosts.readableVersionsOf(host));
  }
}

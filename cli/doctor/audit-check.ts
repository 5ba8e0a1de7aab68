// Checks that every host keeps an audit log if one does. Each host records only the requests that it serves.
import { type Check, missing, ok, warning } from '../../daemon/checks/check.ts';
import type { World } from '../../messaging/ports.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { discoverHosts, scrape } from '../../messaging/telemetry/scrape.ts';

export interface HostAudit {
  readonly name: string;
  /** Undefined if its metrics cannot be read. */
  readonly isAuditing: boolean | undefined;
}

/** The running hosts. Replicas of a service have metrics too, and are left out. */
export async function hostAudits(world: World, cluster: string): Promise<HostAudit[]> {
  const scraper = { ...world, subjects: subjectsOf(cluster) };
  const names = await discoverHosts(scraper);
  const hosts = await Promise.all(
    names.map(async (name): Promise<HostAudit[]> => {
      const text = await scrape(scraper, 'host', name).catch(() => undefined);
      if (text === undefined) return [{ name, isAuditing: undefined }];
      const isHost = text.includes('\ntroupe_shards{group="cluster"}');
      return isHost ? [{ name, isAuditing: text.includes('\ntroupe_audit_events_total{') }] : [];
    }),
  );
  return hosts.flat();
}

/** Empty if no host audits. */
export function auditChecks(hosts: readonly HostAudit[]): Check[] {
  const namesOf = (state: boolean | undefined) =>
    hosts.flatMap(({ name, isAuditing }) => (isAuditing === state ? [name] : [])).join(', ');
  const [on, off, unknown] = [namesOf(true), namesOf(false), namesOf(undefined)];
  if (!on) return [];
  if (off)
    return [
      missing(
        'audit',
        `on for ${on}, but off for ${off}, whose requests are in no audit log`,
        'give each of those the same --audit-* flags',
      ),
    ];
  return [unknown ? warning('audit', `not checked for ${unknown}: no reply`) : ok('audit', `on for ${on}`)];
}

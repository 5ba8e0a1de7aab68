// Follows a change of flags that other members or hosts need too. They do not get it by themselves.
import { HOST_FLAGS, LISTENER_FLAGS, MEMBER_FLAGS } from '../../daemon/join/inherited-settings.ts';
import { updateFlags } from '../../daemon/members/invitation.ts';
import { readMembership } from '../../daemon/members/list.ts';
import type { ClusterPlan, StateDirectory } from '../../daemon/state/state-directory.ts';
import { sameJson } from '../../schemas/json.ts';
import { hostAudits } from '../doctor/audit-check.ts';
import { asAdministrator } from '../join/administrator.ts';
import type { Session } from '../session.ts';
import { flagName } from './remembered-flags.ts';

export interface SettingsChange {
  readonly paths: StateDirectory;
  readonly previous: ClusterPlan;
  readonly plan: ClusterPlan;
  /** Names such as `--audit-nats`. */
  readonly changed: readonly string[];
}

/** Records the change for members that join later, and resolves to warnings. Never rejects. */
export async function shareSettings(session: Session, change: SettingsChange): Promise<string[]> {
  const { paths, previous, plan, changed } = change;
  const among = (names: readonly string[]) => names.map(flagName).filter((flag) => changed.includes(flag));
  const policy = sameJson(previous.audit?.policy, plan.audit?.policy) ? [] : ['--audit-policy-file'];
  const forHosts = [...among(HOST_FLAGS), ...policy];
  const forMembers = [...among([...MEMBER_FLAGS, 'backupStreams']), ...policy];
  const listeners = among(LISTENER_FLAGS);
  const membership = readMembership(paths.nats);
  const members = membership?.list.members ?? [];
  const warnings: string[] = [];
  if (members.length > 1 && forMembers.length > 0)
    warnings.push(`give the same ${forMembers.join(', ')} to the other members, one at a time`);
  if (members.length > 1 && listeners.length > 0)
    warnings.push(`${listeners.join(', ')} changed only on this member: each of the others needs its own`);
  if (membership && !plan.joined && forMembers.length + listeners.length > 0) {
    const store = { directory: paths.nats, cluster: plan.cluster, clock: session.clock };
    await updateFlags(store, plan, membership).catch(({ message }: Error) =>
      warnings.push(`a new member gets these flags only after the next invitation: ${message}`),
    );
  }
  if (forHosts.length === 0) return warnings;
  const known = [
    plan.joined?.name,
    ...[plan.node, ...members.map(({ name }) => name)].map((one) => `${one}-host`),
  ];
  const advice = `give the same ${forHosts.join(', ')} to`;
  await asAdministrator(session, paths.directory, 'troupe up', async ({ world }) => {
    const others = (await hostAudits(world, plan.cluster)).filter(({ name }) => !known.includes(name));
    if (others.length > 0)
      warnings.push(`${advice} these hosts: ${others.map(({ name }) => name).join(', ')}`);
  }).catch(() => warnings.push(`${advice} any other host`));
  return warnings;
}

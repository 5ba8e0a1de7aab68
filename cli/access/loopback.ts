// Tells whoever issues a credential that its addresses work only on this computer.
import { isLoopback } from '../../daemon/nats-server/index.ts';
import { hostPortOf } from '../../messaging/nats/return-monitor.ts';
import { withoutSecrets } from '../errors.ts';
import type { Session } from '../session.ts';

const hostOf = (url: string) => hostPortOf(url).replace(/^\[|\]?:\d+$/g, '');

/** `nats` has URLs that are separated by commas. */
export function warnOfLoopback(session: Session, { nats, api }: { nats?: string; api?: string }): void {
  const local = Object.entries({ '--listen': nats && withoutSecrets(nats), '--api-listen': api }).filter(
    ([, urls]) => urls?.split(',').every((url) => isLoopback(hostOf(url))),
  );
  if (local.length === 0) return;
  const addresses = local.map(([, urls]) => urls).join(' and ');
  const flags = local.map(([flag]) => `${flag} ADDRESS`).join(' ');
  session.warn(
    `Warning: the credential names the loopback address ${addresses}, which only this machine can reach. ` +
      `For another machine, run "troupe up" with ${flags}, and issue it again`,
  );
}

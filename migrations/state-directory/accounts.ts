// The servers of 0.12 have stored account JWTs that carry no deliveries to an administrator. Those of 0.4.0 do not
// filter the application account's JetStream API, and those of 0.3.0 have no such account. The servers of a NATS
// cluster share these, so a host with the cluster's keys replaces them while they run.
import { FILTER_PROBE } from '../../messaging/nats/application-api.ts';
import type { AccountName } from '../../messaging/nats/trust.ts';
import type { Bus, World } from '../../messaging/ports.ts';
import { exponential, poll } from '../../messaging/retry.ts';

const PROBE_MS = 2_000;
const PROBE_DELAY = exponential(1_000, 10_000);
/** The application account is last, so that its requests change their route when that route is complete. */
const ALL = ['account', 'systemAccount', 'applicationAccount'] as const;

export function keepAccountsCurrent(
  { bus, clock, trace }: World,
  publishAccounts: (accounts: readonly AccountName[]) => Promise<unknown>,
): { stop(): void } {
  const stopping = new AbortController();
  void poll({ clock, delayMs: PROBE_DELAY }, stopping.signal, async () => {
    if (!(await hasEarlierAccounts(bus)) || stopping.signal.aborted) return false;
    trace.log('info', 'updating the NATS accounts of an earlier release');
    await publishAccounts(ALL).catch((error) =>
      trace.log('warn', 'cannot update the NATS accounts', { error: String(error) }),
    );
    return false;
  });
  return { stop: () => stopping.abort() };
}

/** Until they are replaced, streams are managed without the private `api` prefix. */
export async function connectUnderEitherApi<
  Admin extends AsyncDisposable & { hasResponders(): Promise<boolean> },
>(connect: (api?: string) => Promise<Admin>, api: string): Promise<Admin> {
  const admin = await connect(api);
  if (await admin.hasResponders()) return admin;
  await admin[Symbol.asyncDispose]();
  return connect();
}

/** An update of an account drops the responses that it owes to others, so this is false while JetStream is down. */
async function hasEarlierAccounts(bus: Bus): Promise<boolean> {
  const responds = (subject: string) =>
    bus.request(subject, new Uint8Array(), { timeoutMs: PROBE_MS }).then(
      () => true,
      () => false,
    );
  return (
    !(await responds(FILTER_PROBE)) && (await responds('$JS.API.INFO')) && !(await responds(FILTER_PROBE))
  );
}

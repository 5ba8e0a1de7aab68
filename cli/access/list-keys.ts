// `troupe keys list`: the state of each key, the hosts that hold the keys, and what expires soon.

import type { Rotation } from '../../daemon/nats-server/keyring.ts';
import { certificateWarnings, credentialWarnings } from '../../daemon/rotation/expiry.ts';
import { findHolders, type KeysConnection, objectsBucket } from '../../daemon/rotation/requests.ts';
import { readTokenKey } from '../../daemon/rotation/token-key-rotation.ts';
import { timestamp } from '../../schemas/time.ts';
import { documentText, parseOutputFormat } from '../print/output.ts';
import { printableLine } from '../print/printable.ts';
import { alignTabs, TABLE_TABS } from '../print/tabs.ts';
import type { Session } from '../session.ts';

const STATES = { staged: 'rotating', active: 'previous-trusted', retired: 'current' } as const;

export async function listKeys(session: Session, connection: KeysConnection, output?: string): Promise<void> {
  const format = parseOutputFormat(output, ['json', 'yaml'] as const);
  const now = session.clock.now();
  const { holders, absent } = await findHolders(connection, 0);
  const tokenKey = await readTokenKey(connection);
  const [newest] = holders.toSorted((left, right) => right.version - left.version);
  const natsCa = holders.find((holder) => holder.natsCa)?.natsCa;
  const isPending = holders.some(({ version, needsRestart }) => needsRestart || version !== newest?.version);
  const row = (
    name: string,
    { stage = 'retired', activatedAt }: Partial<Rotation> = {},
    expiresAt?: number,
  ) => ({
    name,
    state: STATES[stage],
    rotated: activatedAt === undefined ? undefined : timestamp(activatedAt),
    expires: expiresAt === undefined ? undefined : timestamp(expiresAt),
  });
  const keys = [
    row('service-account', {
      stage: tokenKey?.previous ? 'active' : 'retired',
      activatedAt: tokenKey?.rotatedAt,
    }),
    ...(newest ? [row('api-ca', newest.rotations?.['api-ca'])] : []),
    ...(natsCa ? [row('nats-ca', newest?.rotations?.['nats-ca'], natsCa.expiresAt)] : []),
    ...(newest ? [row('nats', newest.rotations?.nats)] : []),
  ];
  const expiring = [
    ...certificateWarnings(holders, now),
    ...(await credentialWarnings(await objectsBucket(connection), now)),
  ];
  const warnings = [
    ...absent.map((host) => `host "${host}" holds the keys and does not respond`),
    ...(isPending ? ['the last rotate or retire command has not finished: run it again'] : []),
    ...expiring.map(({ found, cure }) => `${found}: ${cure}`),
  ];
  const hosts = [...holders.map(({ host }) => host), ...absent].sort();
  if (format) return void session.io.stdout.write(documentText({ keys, holders: hosts, warnings }, format));
  const lines = keys.map(({ name, state, rotated = 'never', expires = '-' }) =>
    [name, state, rotated, expires].join('\t'),
  );
  session.io.stdout.write(alignTabs(`NAME\tSTATE\tROTATED\tEXPIRES\n${lines.join('\n')}\n`, TABLE_TABS));
  if (hosts.length > 0) session.io.stdout.write(`\nKey holders: ${printableLine(hosts.join(', '))}\n`);
  for (const warning of warnings) session.warn(`Warning: ${warning}`);
}

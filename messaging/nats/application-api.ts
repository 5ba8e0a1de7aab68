// The imports, exports and mappings that keep the management of streams off the application account's `$JS.API`.
//
// JetStream sends statuses and acknowledgements to any reply subject, and would execute one that arrives on its API. A
// server connects an account to that API by importing `$JS.API.>` from the system account, unless the account already
// imports something from there under that subject. The application account does, so the system account can drop the
// requests that no grant permits. Administrators send those under a private prefix.
import type { Account, Import } from '@nats-io/jwt';
import { ADMINISTRATOR_INBOX, APPLICATION_API } from '../application-account.ts';
import { SERVED_IN_ACCOUNT } from './private-api.ts';

const API = '$JS.API';
const FILTERED = '$TROUPE.FILTERED';
const DROPPED = '$TROUPE.DROPPED';

/** The requests that change or copy something, and that no mirror needs. Hosts serve restores and some purges. */
export const MANAGEMENT = [
  ...['CREATE', 'UPDATE', 'DELETE', 'PURGE', 'MSG.DELETE', 'SNAPSHOT', 'RESTORE', 'CANCEL_MOVE'].map(
    (verb) => `STREAM.${verb}.*`,
  ),
  ...['CREATE', 'DELETE'].map((verb) => `STREAM.TEMPLATE.${verb}.*`),
  ...['PAUSE', 'UNPIN'].map((verb) => `CONSUMER.${verb}.*.*`),
  ...['LEADER.STEPDOWN', 'PEER.REMOVE', 'PEER.EVACUATE'].flatMap((verb) => [
    `STREAM.${verb}.*`,
    `CONSUMER.${verb}.*.*`,
  ]),
];
/**
 * These go straight to JetStream. The rest, such as a request that ends in a consumer's filter, returns through the
 * private prefix, because nats-server 2.9 accepts no `>` in the destination of a JWT's mapping.
 */
const MAPPED = [
  'INFO',
  ...['NAMES', 'LIST', 'INFO.*', 'MSG.GET.*'].map((verb) => `STREAM.${verb}`),
  ...['NAMES.*', 'LIST.*', 'INFO.*.*', 'CREATE.*', 'CREATE.*.*', 'DURABLE.CREATE.*.*', 'DELETE.*.*'].map(
    (verb) => `CONSUMER.${verb}`,
  ),
];

/** JetStream responds here if all three accounts have these claims. The request passes each of them. */
export const FILTER_PROBE = '$TROUPE.PROBE2.INFO';
/** COMPAT(0.12.0): its hosts replace the accounts unless the first responds. */
const PROBES = ['PROBE', 'PROBE2'];

/**
 * The replies that keep a watch and a snapshot going. They reach both accounts, and have a random token that only one
 * knows. An acknowledgement has none, and the chunks of a restore are secret, so those stay in their account.
 */
const FLOW_CONTROL = ['$JS.FC', '$JS.SNAPSHOT.ACK'];
const DELIVERIES = { name: 'Deliveries', subject: `${ADMINISTRATOR_INBOX}.>`, type: 'stream' } as const;

type Role = 'system' | 'cluster' | 'application';
type Claims = Required<Pick<Account, 'imports' | 'exports'>> & { readonly mappings?: object };

/** `keys` are the accounts' public keys. `privateApi` ends in `.API`. */
export function applicationApiClaims(
  keys: Readonly<Record<Role, string>>,
  privateApi: string,
): Record<Role, Claims> {
  const service = (prefix: string) =>
    ({ name: 'JetStream', subject: `${prefix}.>`, type: 'service' }) as const;
  const imported = (from: Role, prefix: string, as: string): Import => ({
    ...service(prefix),
    account: keys[from],
    local_subject: `${as}.>`,
  });
  const mapping = (prefix: string) => (verb: string) => [
    `${FILTERED}.${verb}`,
    [{ subject: `${prefix}.${verb.replace('*', '$$1').replace('*', '$$2')}`, weight: 100 }],
  ];
  const beside = (api: string, token: string) => api.replace(/API$/, token);
  // An administrator's request takes both its own import and the general one, and exactly one leads to JetStream, also
  // if 0.4.0 has replaced the application account. A JWT may not have an import that another contains, hence the `*`.
  // The chunks of a restore would not arrive, so a host refuses that request.
  const management = MANAGEMENT.filter((verb) => verb !== 'STREAM.RESTORE.*')
    .map((verb) => `*.${verb.replaceAll('.*', '')}`)
    .map((verb) => imported('application', beside(privateApi, verb), beside(APPLICATION_API, verb)));
  // A server refuses, as a cycle, an import that leads straight back to the application account.
  const detour = beside(privateApi, 'DETOUR');
  return {
    system: {
      exports: [service(FILTERED), service(API)],
      // This also makes a server load every account before JetStream starts. Otherwise nats-server 2.9 opens the
      // streams of an account twice if one is a mirror.
      imports: ['STREAM', 'CONSUMER'].map((one) =>
        imported('cluster', `${detour}.${one}`, `${FILTERED}.${one}`),
      ),
      mappings: Object.fromEntries([
        ...MAPPED.map(mapping(API)),
        ...[...MANAGEMENT, ...SERVED_IN_ACCOUNT.map((verb) => `${verb}.*.*`)].map(mapping(DROPPED)),
      ]),
    },
    cluster: {
      exports: [service(detour)],
      imports: [
        imported('application', API, APPLICATION_API),
        ...management,
        imported('application', privateApi, detour),
        ...PROBES.map((probe) => imported('application', beside(privateApi, probe), `$TROUPE.${probe}`)),
        ...FLOW_CONTROL.map((prefix) => imported('application', prefix, prefix)),
        { ...DELIVERIES, account: keys.application },
      ],
    },
    application: {
      exports: [
        { ...service(API), response_type: 'Stream' },
        service(beside(privateApi, '*')),
        ...FLOW_CONTROL.map(service),
        DELIVERIES,
      ],
      imports: [
        imported('system', API, privateApi),
        // `share` names the sender in JetStream's audit advisories, as the server's own import does.
        { ...imported('system', FILTERED, API), share: true },
        ...PROBES.map((probe) => imported('system', FILTERED, beside(privateApi, probe))),
      ],
    },
  };
}

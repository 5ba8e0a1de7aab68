// The annotation that a diagnosis advises for a refused subject, against the permissions that it really gives.
import { applicationPermissions } from '../../../messaging/application-account.ts';
import { coversSubject, grantFrom } from '../../../schemas/access/nats-grant.ts';
import { allows, neededGrant } from '../../../schemas/diagnosis/missing-grant.ts';

const discoveryOf = (name: string) => `$SRV.*, $SRV.*.${name}, $SRV.*.${name}.>`;

test.each([
  ['publish', 'orders.new', 'publish', 'orders.new'],
  ['subscribe', 'rates.*', 'subscribe', 'rates.*'],
  ['subscribe', '$SRV.PING.prices.8f3a', 'subscribe', discoveryOf('prices')],
  ['subscribe', '$SRV.STATS.prices', 'subscribe', discoveryOf('prices')],
  ['subscribe', '$SRV.INFO', 'subscribe', discoveryOf('NAME')],
  ['subscribe', '$SRV.>', 'subscribe', '$SRV.>'],
  ['publish', '$SRV.PING', 'publish', '$SRV.PING'],
  ['publish', '$KV.cache.a.b', 'buckets', 'cache'],
  ['publish', '$JS.API.STREAM.PURGE.KV_cache', 'buckets', 'cache'],
  ['publish', '$JS.API.CONSUMER.LIST.ORDERS', 'streams', 'ORDERS'],
  ['publish', '$JS.API.CONSUMER.NAMES.ORDERS', 'streams', 'ORDERS'],
  ['publish', '$JS.API.CONSUMER.DELETE.ORDERS.booker', 'streams', 'ORDERS'],
  ['publish', '$O.files.C.x', 'objectStores', 'files'],
  ['publish', '$JS.API.STREAM.PURGE.OBJ_files', 'objectStores', 'files'],
  ['publish', '$JS.API.STREAM.MSG.GET.KV_cache', 'readOnlyBuckets', 'cache'],
  ['publish', '$JS.API.CONSUMER.CREATE.OBJ_files.c1.$O.files.>', 'readOnlyObjectStores', 'files'],
  ['publish', '$JS.API.CONSUMER.MSG.NEXT.ORDERS.booker', 'streams', 'ORDERS/booker'],
  ['publish', '$JS.ACK.ORDERS.booker.1.2.3.4.5', 'streams', 'ORDERS/booker'],
  ['publish', '$JS.API.CONSUMER.DURABLE.CREATE.ORDERS.booker', 'streams', 'ORDERS'],
  ['publish', '$JS.API.STREAM.INFO.ORDERS', 'streams', 'ORDERS'],
  ['publish', 'troupe.dev.svc.shop.web.path', 'services', 'shop/web'],
  ['subscribe', '$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.ORDERS.booker', 'advisories', 'ORDERS/booker'],
  ['subscribe', '$JS.EVENT.ADVISORY.CONSUMER.*.ORDERS.*', 'advisories', 'ORDERS'],
] as const)('%s %s needs %s: %s', (operation, subject, part, value) => {
  expect(neededGrant(operation, subject)).toEqual({ part, value });
  const grantOf = (given: string) => grantFrom((one) => (one === part ? given.split(',') : []), 'default');
  const permitted = applicationPermissions(grantOf(value), 'dev', 'uid')[operation];
  expect(permitted.some((one) => coversSubject(one, subject))).toBe(true);
  expect([allows(grantOf(value), operation, subject), allows(grantOf('other'), operation, subject)]).toEqual([
    true,
    false,
  ]);
});

test.each([
  ['publish', '$JS.API.STREAM.DELETE.ORDERS'],
  ['publish', '$KV.troupe_dev.key'],
  ['publish', 'a,b'],
  ['subscribe', '>'],
  ['subscribe', '_INBOX.>'],
] as const)('no annotation allows %s %s', (operation, subject) => {
  expect(neededGrant(operation, subject)).toBeUndefined();
});

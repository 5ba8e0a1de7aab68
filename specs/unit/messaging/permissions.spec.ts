// The permissions of each NATS user role. They are compared in full, because one broad entry would allow everything.
import type { ReferencedPlural } from '../../../actors/node/ports/references.ts';
import { HOST_SYSTEM_PERMISSIONS, inboxPrefixOf, permissionsOf } from '../../../messaging/permissions.ts';

test('a node may publish under its own name, and subscribe to its requests, its replies, facts and drains', () => {
  expect(permissionsOf({ role: 'node', name: 'n1.lab' }, 'dev')).toEqual({
    publish: [
      'troupe.dev.from.n1_lab.>',
      'troupe.dev.beat.n1_lab',
      '_INBOX.>',
      '_R_.>',
      '_INBOX_node_n1_lab.>',
    ],
    subscribe: [
      'troupe.dev.node.n1_lab.>',
      'troupe.dev.fact.pods.>',
      'troupe.dev.fact.configmaps.>',
      'troupe.dev.fact.secrets.>',
      'troupe.dev.fact.persistentvolumeclaims.>',
      'troupe.dev.fact.nodes.>',
      'troupe.dev.svc.> q',
      '$SRV.>',
      'troupe.dev.from.*.drain.*',
      'troupe.dev.from.*.drained.n1_lab.*',
      '_INBOX_node_n1_lab.>',
    ],
  });
});

test('a node may subscribe to the facts of every kind that its agent follows', () => {
  // An agent reads PersistentVolumes and CSIDrivers, but does not subscribe to their facts.
  const followed: Record<Exclude<ReferencedPlural, 'persistentvolumes' | 'csidrivers'>, true> = {
    configmaps: true,
    secrets: true,
    pods: true,
    persistentvolumeclaims: true,
  };
  const { subscribe } = permissionsOf({ role: 'node', name: 'n1' }, 'dev')!;
  for (const plural of Object.keys(followed)) expect(subscribe).toContain(`troupe.dev.fact.${plural}.>`);
});

test('a join token may only request to join and receive the reply', () => {
  expect(permissionsOf({ role: 'token', name: 'abc' }, 'dev')).toEqual({
    publish: ['troupe.dev.join.abc'],
    subscribe: ['_INBOX_token_abc.>'],
  });
});

test.each(['admin', 'host'] as const)('the role %s has full access to the account', (role) => {
  expect(permissionsOf({ role, name: 'x' }, 'dev')).toBeUndefined();
  expect(inboxPrefixOf({ role, name: 'x' })).toBe('_INBOX');
});

test('a host may query the servers, but not request votes or update account claims', () => {
  expect(HOST_SYSTEM_PERMISSIONS).toEqual({
    publish: ['$SYS.REQ.SERVER.PING.JSZ'],
    subscribe: ['_INBOX.>'],
  });
});

test('names cannot widen a permission', () => {
  for (const name of ['*', '>', 'a.>', 'a b', 'n1.mail']) {
    const { publish, subscribe } = permissionsOf({ role: 'node', name }, 'dev')!;
    const wide = ['troupe.dev.svc.> q', '$SRV.>', 'troupe.dev.from.*.drain.*', '_INBOX.>'];
    const others = [...publish, ...subscribe].filter((one) => !wide.includes(one));
    for (const subject of others.map((one) =>
      one.replace(/^troupe\.dev\.from\.\*\.drained\.(.*)\.\*$/, '$1'),
    )) {
      expect(subject.replace(/\.>$/, '')).not.toMatch(/[*> ]/);
      expect(subject.split('.').length).toBeLessThanOrEqual(5);
    }
  }
});

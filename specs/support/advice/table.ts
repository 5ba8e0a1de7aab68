// What the advice specs do with each command that the product advises. An entry is `file: command`, as the specs print
// it, or the start of a path for all advice below it.

/** Printed and then run by `specs/unit/cli/advice.spec.ts`. */
export const RUN_IN_MEMORY = [
  'actors/user-kinds/bulk/apply.ts: actor resume',
  'actors/machines/decisions/decide-repair.ts: actor edit',
  'actors/machines/waits/stored-waits.ts: actor resume',
  'actors/resources/kinds/check-release.ts: actor rollback ‹name› --move ‹state›=STATE',
  'actors/resources/operations/actor-control.ts: actor resume',
  'actors/resources/operations/operated-record.ts: actor resume',
  'actors/resources/operations/repair.ts: actor resume',
  'cli/actor/progress.ts: actor bulk ‹name› -n ‹namespace›',
  'cli/actor/repair.ts: actor redeliver -n ‹namespace›',
  'cli/commands/history.ts: get ‹object› --as-of ‹revision› -o yaml',
  'cli/commands/rollout.ts: rollout resume deployment/‹name›',
  'cli/errors.ts: ‹command› --help',
  'cli/resources.ts: api-resources',
  'cli/run.ts: --help',
  'daemon/node/settings/registration.ts: label nodes',
  'client/actor-problems.ts: actor edit',
  'client/failures.ts: ‹words›',
];

/** Printed and then run by `specs/system/advice.spec.ts`. */
export const RUN_ON_MACHINES = [
  'cli/access/rotation-advice.ts: keys retire all',
  'cli/access/rotation-advice.ts: keys rotate all',
  'cli/commands/credential.ts: credential list',
  'cli/commands/down.ts: down --volumes',
  'cli/commands/keys.ts: keys retire ‹keys›',
  'cli/commands/member.ts: member invite',
  'cli/commands/member.ts: up --detach',
  'cli/commands/restore.ts: stop',
  'cli/commands/restore.ts: up',
  'cli/commands/stop.ts: ‹start› --directory ‹directory›',
  'cli/commands/token.ts: token list',
  'cli/commands/token.ts: up --detach --listen ADDRESS',
  'cli/doctor/quorum-check.ts: member invite',
  'cli/doctor/quorum-check.ts: member reset',
  'cli/join/command.ts: stop --directory ‹directory›',
  'cli/members/credentials.ts: down',
  'cli/members/invite.ts: up --detach',
  'cli/members/invite.ts: up --detach --forget replicas',
  'cli/members/list.ts: member reset',
  'cli/members/remove.ts: member invite',
  'cli/up/node-flags.ts: taint',
  'cli/up/old-address.ts: nats context',
  'cli/up/summary.ts: create deployment web --image=nginx',
  'cli/up/summary.ts: facts',
  'cli/up/summary.ts: get pods -o wide',
  'cli/up/summary.ts: member list',
  'cli/up/summary.ts: stop',
  'messaging/fact-reader.ts: up --detach --fact-retention 24h',
  'daemon/change-flags.ts: stop',
  'daemon/context.ts: up',
  'daemon/members/health.ts: member reset',
  'daemon/members/join.ts: down',
  'daemon/members/list.ts: down',
  'daemon/members/removal.ts: member reset',
  'daemon/members/removed-credentials.ts: keys retire nats',
  'daemon/members/removed-credentials.ts: keys rotate nats',
  'daemon/members/reset.ts: member remove ‹name›',
  'daemon/members/reset.ts: stop',
  'daemon/rotation/keyring-rotation.ts: credential revoke host/‹absent›',
  'daemon/rotation/keyring-rotation.ts: member remove ‹member›',
  'daemon/start.ts: down',
  'daemon/start.ts: ‹role› join',
  'daemon/store-settings.ts: stop',
];

/** Why the rest is only parsed. */
export const ONLY_PARSED: Readonly<Record<string, readonly string[]>> = {
  'It needs a lab, with root and network namespaces.': [
    'cli/commands/lab.ts',
    'cli/doctor/lab-checks.ts',
    'cli/lab/',
    'lab/machines/',
  ],
  'It needs an address that other machines can reach.': ['cli/access/loopback.ts'],
  '`specs/system/member-settings.spec.ts` runs it.': [
    'actors/cluster/joining/member.ts: credential revoke ‹role›/‹name›',
  ],
  'It needs a lost member whose Node is still Ready.': [
    'actors/cluster/joining/member.ts: delete node ‹name›',
  ],
  '`specs/system/member-restart.spec.ts` runs it.': ['daemon/members/restart-turn.ts'],
  '`specs/system/faults-alerts.spec.ts` runs it.': ['cli/doctor/node-checks.ts'],
  '`specs/system/restore-nodes.spec.ts` runs it.': ['cli/up/lost-nodes.ts'],
  '`specs/system/restore-undo.spec.ts` runs it.': [
    'cli/doctor/recovery-checks.ts',
    'cli/restore/losses.ts',
    'cli/restore/missing-images.ts',
    'cli/restore/replacement.ts',
  ],
  '`specs/system/doctor-without-root.spec.ts` runs it.': [
    'cli/doctor/doctor.ts',
    'messaging/nats-server/install-advice.ts',
  ],
  '`specs/unit/cli/deleted-logs.long.spec.ts` runs it.': ['cli/logs/deleted.ts', 'client/causes.ts'],
  'It needs a limited user. `specs/system/deleted-logs.spec.ts` has it printed.': ['cli/logs/follow.ts'],
  '`specs/unit/cli/down.spec.ts` runs it.': ['daemon/state/state-files.ts: down'],
  '`specs/unit/volume/local-snapshots.spec.ts` runs it.': [
    'cli/volumes/restore-claims.ts',
    'schemas/diagnosis/lost-volume.ts',
    'schemas/volume/claim.ts',
  ],
  '`specs/unit/volume/restore-choices.long.spec.ts` runs it.': [
    'cli/commands/volume.ts',
    'cli/volumes/choice.ts',
    'cli/volumes/plan.ts',
  ],
  '`specs/unit/volume/restored-consumers.long.spec.ts` runs it.': ['cli/volumes/consumers.ts'],
  '`specs/unit/volume/namespace-restore.long.spec.ts` runs it.': ['cli/namespace-restore/'],
  'It needs a container engine, as in `specs/system/docker-up.spec.ts`.': [
    'cli/docker/',
    'cli/doctor/mount-checks.ts',
    'cli/up/settings.ts: up --docker',
    'daemon/node/embedded-computer.ts: up --docker',
  ],
  'It needs real containers.': [
    'actors/node/agent/images/collector.ts: image remove',
    'cli/demo/real.ts',
    'daemon/images/delivery.ts: image import',
    'daemon/images/catalog.ts: image list',
  ],
  'It depends on whether this computer has systemd, root or programs.': [
    'drivers/storage/real-snapshots/restic.ts: doctor --fix',
    'cli/commands/systemd-unit.ts: up --detach',
    'cli/members/invite.ts: up --systemd',
    'cli/up/summary.ts: up --systemd',
    'daemon/checks/kernel-checks.ts',
    'daemon/checks/process-checks.ts',
    'daemon/node/ready-timeout.ts: doctor',
    'daemon/supervision/systemd-unit.ts: up',
  ],
  'The system spec joins its members with the one that this computer prints, but never installs a unit.': [
    'cli/members/invite.ts: up --detach --join',
    'cli/members/invite.ts: up --systemd --join',
  ],
  'It would stop or erase other clusters on this computer.': [
    'cli/doctor/leftovers.ts: stop --directory ‹directory›',
    'cli/doctor/leftovers.ts: down --directory ‹directory›',
  ],
  'It is printed only on a terminal.': [
    'cli/commands/down.ts: stop',
    'cli/commands/token.ts: ‹role› join --token -',
  ],
  'It needs NATS servers that the user runs.': [
    'actors/cluster/joining/pod-credentials.ts: credential create',
    'cli/commands/member.ts: doctor',
    'cli/doctor/nats-checks.ts: up',
    'cli/errors.ts: up',
    'daemon/join/signer.ts: nats create',
    'daemon/signing/keys.ts: down',
    'daemon/store/snapshot.ts: stop',
    'daemon/signing/user-credentials.ts: up',
    'messaging/nats/durability.ts',
  ],
  'It is an error for a program with a limited credential, and the flags depend on that program.': [
    'actors/access/service-grant.ts: credential create',
    'actors/user-kinds/hosting/hosting-service.ts: credential create',
    'cli/doctor/nats-checks.ts: doctor',
    'messaging/nats/link.ts: credential create',
    'messaging/nats/subscription-errors.ts: credential create',
  ],
  'It needs an exporter of traces.': ['cli/commands/up.ts: stop'],
  '`specs/system/up-flags.spec.ts` runs it.': ['daemon/supervision/plan-request.ts'],
  'It needs a node that reaches the cluster through a leaf node.': ['daemon/members/promotion.ts'],
  'It needs data of another release.': [
    'actors/machines/decisions/decide-repair.ts: actor edit --state',
    'actors/resources/kinds/check-release.ts: actor rollback ‹name› --record-version ‹version›',
    'cli/doctor/retention-checks.ts',
  ],
  'It needs a damaged store, or a second cluster to restore into.': [
    'cli/commands/restore.ts: down',
    'cli/commands/restore.ts: up --listen ‹host›',
    'daemon/members/hold.ts',
    'daemon/members/join.ts: member invite',
    'daemon/members/restore.ts: member list',
    'daemon/store/maintenance.ts: member reset',
    'daemon/store/private-store.ts',
    'daemon/supervision/supervisor.ts: up',
  ],
  'It needs a command or a supervisor that fails at one step.': [
    'cli/members/join.ts: member list',
    'daemon/ready.ts: member list',
    'daemon/rotation/keyring-rotation.ts: keys rotate ‹key›',
    'daemon/rotation/local-server.ts: up',
  ],
  'It appears only after a real wait: for an expiry, or until a lost node is not Ready.': [
    'daemon/members/list.ts: member remove ‹name›',
    'daemon/rotation/expiry.ts',
  ],
  'It would encrypt the shared cluster.': [
    'daemon/rotation/store-key-rotation.ts: up --encryption-key-file FILE',
  ],
  'It needs a simulated run, which no cluster produces.': ['cli/sim/', 'lab/check/'],
  'It shows a form of a command, or recalls how a machine joined.': [
    'cli/members/remove.ts: host join',
    'cli/resources.ts: ‹verb› resource/<resource_name>',
  ],
};

/** Text that looks like a command, and is none. */
export const NOT_COMMANDS = [
  'cli/commands/completion.ts: candidates; else _files; fi',
  "cli/commands/completion.ts: --no-files --arguments '(__troupe_complete",
  "cli/commands/sim.ts: or kubernetes (default: the scenario's",
  'cli/resources.ts: ‹verb› resource resource/<resource_name>',
  'cli/run.ts: ‹version›',
  'cli/shared-flags/administrator.ts: ‹command›',
  'daemon/node/embedded-computer.ts: command',
  'daemon/gateway/certificates.ts',
  'daemon/nats-server/trust-files.ts',
];

/** The operands that the reader adds to these commands, from the message or the task at hand. */
export const OPERANDS: Readonly<Record<string, string>> = {
  'actor edit': 'door/a --state closed',
  'actor edit --state': 'closed door/a',
  'actor resume': 'door/a',
  'credential create': 'web --kind doors.example.dev --nats ./out',
  'image import': 'app.tar',
  'image remove': 'app:v1',
  'kubeconfig create': 'alice --clusterrole view',
  'label nodes': 'n1 zone=a',
  'nats create': '192.0.2.1 192.0.2.2 192.0.2.3',
  'sim replay': 'seed-1.json',
  taint: 'nodes n1 upkeep=now:NoSchedule',
};

export const isIn = (entries: readonly string[], id: string): boolean =>
  entries.some((entry) => (entry.includes(': ') ? id === entry : id.startsWith(entry)));

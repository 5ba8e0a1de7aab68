// The storage messages, for the generated reference: subject, sender, purpose, body and reply.
//
// The subjects `unprovision` and `unsnapshot` delete a volume and a snapshot. A `mail` subject is the mailbox of an
// actor.
import type * as t from 'io-ts';
import type { MessageRow } from '../../schemas/protocols/message-row.ts';
import * as snapshots from '../../schemas/protocols/snapshot.ts';
import * as protocol from '../../schemas/protocols/volume.ts';
import * as volume from './persistent-volume/events.ts';
import * as content from './snapshot-content/events.ts';

const toNode = (verb: string) => `troupe.<cluster>.node.<node>.${verb}`;

export const STORAGE_NODE_MESSAGES: readonly MessageRow[] = [
  {
    subject: toNode('provision'),
    from: 'PersistentVolumeClaim',
    about: 'Provision the backing storage of a volume.',
    body: protocol.Provision,
    answer: protocol.ProvisionAnswer,
  },
  {
    subject: toNode('expand'),
    from: 'PersistentVolumeClaim',
    about: 'Expand a volume while pods use it.',
    body: protocol.Expand,
    answer: protocol.ExpandAnswer,
  },
  {
    subject: toNode('unprovision'),
    from: 'PersistentVolume',
    about: 'Delete a volume and its data.',
    body: protocol.Unprovision,
    answer: protocol.UnprovisionAnswer,
  },
  {
    subject: toNode('snapshot'),
    from: 'VolumeSnapshotContent',
    about: 'Create a snapshot, or report its status.',
    body: snapshots.TakeSnapshot,
    answer: snapshots.SnapshotAnswer,
  },
  {
    subject: toNode('unsnapshot'),
    from: 'VolumeSnapshotContent',
    about: 'Remove it.',
    body: snapshots.RemoveSnapshot,
    answer: protocol.UnprovisionAnswer,
  },
  {
    subject: toNode('checkrepository'),
    from: 'VolumeSnapshotClass',
    about: 'Check a restic repository.',
    body: snapshots.CheckRepository,
    answer: snapshots.CheckAnswer,
  },
  {
    subject: toNode('measure'),
    from: 'NATS API',
    about: 'Report the usage of a volume.',
    body: protocol.Measure,
    answer: protocol.MeasureAnswer,
  },
];

const toVolume = 'troupe.<cluster>.mail.<shard>.persistentvolumes._.<name>';
const fromNode = 'troupe.<cluster>.from.<node>.mail.<shard>.persistentvolumes._.<name>';

const row = (subject: string, from: string, about: string, body: t.Any, answer?: t.Any): MessageRow => ({
  subject,
  from,
  about,
  body,
  ...(answer && { answer }),
});

export const STORAGE_MAIL_MESSAGES: readonly MessageRow[] = [
  row(
    toVolume,
    'PersistentVolumeClaim',
    'A claim requests to bind the volume.',
    volume.VolumeClaimed,
    volume.VolumeClaimAnswer,
  ),
  row(toVolume, 'PersistentVolumeClaim', "The volume's capacity increased.", volume.VolumeExpanded),
  row(
    fromNode,
    'agent',
    'Request to attach the volume for a pod.',
    protocol.VolumeAttach,
    protocol.AttachAnswer,
  ),
  row(fromNode, 'agent', 'The pod has released the volume.', protocol.VolumeDetach),
];

const toContent = 'troupe.<cluster>.mail.<shard>.volumesnapshotcontents._.<name>';

export const SNAPSHOT_MAIL_MESSAGES: readonly MessageRow[] = [
  row(
    toContent,
    'VolumeSnapshot',
    'A VolumeSnapshot requests to bind the content.',
    content.ContentClaimed,
    content.ContentClaimAnswer,
  ),
];

const CLAIM_FACT = 'troupe.<cluster>.fact.persistentvolumeclaims.<namespace>.<name>';

export const STORAGE_FACTS: readonly MessageRow[] = [
  {
    subject: `${CLAIM_FACT}.bound`,
    from: 'PersistentVolumeClaim',
    about: 'The claim was bound to a volume.',
    body: '`volume`',
  },
  {
    subject: `${CLAIM_FACT}.lost`,
    from: 'PersistentVolumeClaim',
    about: "The claim's volume no longer exists.",
    body: '`volume`',
  },
  {
    subject: 'troupe.<cluster>.fact.persistentvolumes._.<name>.released',
    from: 'PersistentVolume',
    about: "The volume's claim was deleted.",
    body: '',
  },
];

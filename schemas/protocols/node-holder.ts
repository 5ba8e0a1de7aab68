// The protocol that grants a node name to one computer: the agent's request, and the part of the Node's record that
// stores the grant.
import * as t from 'io-ts';
import { meta } from '../meta.ts';

/** A computer's request to register under this node name. */
export const NodeClaim = t.intersection(
  [
    t.type({
      type: t.literal('node.claim'),
      machine: meta(t.string, 'Unique ID of the machine.'),
      boot: meta(t.string, 'Boot ID; changes at each boot.'),
    }),
    t.partial({ address: meta(t.string, 'Human-readable text.') }),
  ],
  'NodeClaim',
);
export type NodeClaim = t.TypeOf<typeof NodeClaim>;

/**
 * The reply to `node.claim`. A computer that holds the name sends its epoch in the `Troupe-Epoch` header of every
 * request.
 */
export const NodeClaimAnswer = t.intersection(
  [
    t.type({ granted: t.boolean }),
    t.partial({
      epoch: t.number,
      holder: meta(t.string, 'Its address.'),
      isSameMachine: meta(
        t.boolean,
        "The holder has the same machine ID: it is this machine's former boot, or a clone.",
      ),
    }),
  ],
  'NodeClaimAnswer',
);
export type NodeClaimAnswer = t.TypeOf<typeof NodeClaimAnswer>;

/** A computer and its boot ID. After a reboot, none of its earlier containers are running. */
export interface NodeNameHolder {
  readonly machine: string;
  readonly boot: string;
  readonly address?: string;
}

export interface NodeNameGrant {
  readonly holder?: NodeNameHolder;
  readonly epoch?: number;
  /** Epoch milliseconds of the grant. */
  readonly grantedAt?: number;
  /** The last request for the name from another computer. It shortens the holder's heartbeat timeout. */
  readonly contender?: NodeNameHolder & { readonly at: number };
}

// Lets the owner of the process observe how much data its streams carry.
import { channel } from 'node:diagnostics_channel';

/** Publishes the size of each message that a stream sends or receives, in bytes. */
export const streamTraffic = channel(Symbol('stream traffic'));

// A command's way to the cluster as its administrator: by the context file, with bus and store.

import { type ConnectedWorld, connectFrom } from '../../daemon/connect.ts';
import { placeOf } from '../../daemon/place.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import type { Session } from '../session.ts';

const WITHIN_MS = 5_000;

/** `directory`: where the context file is unless one is named. Errors: those of connecting, and of `work`. */
export async function asAdministrator(
  { io, clock, globals }: Session,
  directory: string,
  name: string,
  work: (world: ConnectedWorld) => Promise<void>,
): Promise<void> {
  const contextFile = globals.contextFile ?? placeOf(directory).context;
  const options = { contextFile, name, clock, trace: silentTrace, signal: io.signal };
  const connected = await connectFrom({ ...options, withinMs: WITHIN_MS });
  try {
    await work(connected);
  } finally {
    await connected.nats.close();
  }
}

// Names a host of an embedded cluster that has no nodes, so that several processes can run it on one NATS server.
import { isHostResponding } from '../actors/runtime/index.ts';
import type { World } from '../messaging/ports.ts';
import { subjectsOf } from '../messaging/subjects.ts';

const PING_MS = 1_000;

/** Such as `h1`, with a random suffix if a running host has it. */
export async function freeName({ bus, random }: World, cluster: string, index: number): Promise<string> {
  const name = `h${index}`;
  const isTaken = await isHostResponding(name, { bus, subjects: subjectsOf(cluster), withinMs: PING_MS });
  return isTaken ? `${name}-${random.token(8)}` : name;
}

// Conformance spec for the real and in-memory servers of health check node ports.
import { createServer } from 'node:net';
import { MemoryHealthDoors } from '../../actors/node/drivers/health/memory.ts';
import { realHealthDoors } from '../../actors/node/drivers/health/real.ts';
import type { HealthDoors } from '../../actors/node/ports/health-check.ts';
import { selectSides } from '../support/sides.ts';

interface DoorsWorld {
  readonly doors: HealthDoors;
  /** Returns the status, one header and the body, or undefined if the connection is refused. */
  ask(port: number): Promise<unknown[] | undefined>;
}

function real(): DoorsWorld {
  const ask = async (port: number) => {
    const answer = await fetch(`http://127.0.0.1:${port}/healthz`).catch(() => undefined);
    return answer && [answer.status, answer.headers.get('x-own'), await answer.text()];
  };
  return { doors: realHealthDoors, ask };
}

function memory(): DoorsWorld {
  const doors = new MemoryHealthDoors();
  const ask = async (port: number) => {
    const answer = await doors.ask(port);
    return answer && [answer.status, answer.headers['x-own'], answer.body];
  };
  return { doors, ask };
}

async function freePort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '0.0.0.0', resolve));
  const { port } = server.address() as { port: number };
  await new Promise((resolve) => server.close(resolve));
  return port;
}

test.each(
  selectSides([
    ['real', real],
    ['memory', memory],
  ] as const),
)("%s: serves the current status, holds its port exclusively and releases it on close", async (_, make) => {
  const { doors, ask } = make();
  const port = await freePort();
  let status: 200 | 503 = 200;
  const door = await doors.open(port, () => ({ status, headers: { 'x-own': 'yes' }, body: `${status}` }));
  expect(await ask(port)).toEqual([200, 'yes', '200']);
  status = 503;
  expect(await ask(port)).toEqual([503, 'yes', '503']);
  await expect(doors.open(port, () => ({ status, headers: {}, body: '' }))).rejects.toMatchObject({
    code: 'SETUP',
    message: `cannot listen on port ${port}: address already in use`,
  });
  await door.close();
  expect(await ask(port)).toBeUndefined();
});

// Conformance spec for the real and in-memory servers of health check node ports.
import { createServer } from 'node:net';
import type { HealthServers } from '../../actors/node/ports/health-check.ts';
import { MemoryHealthServers } from '../../drivers/health/memory.ts';
import { realHealthServers } from '../../drivers/health/real.ts';
import { selectSides } from '../support/sides.ts';

interface HealthFixture {
  readonly servers: HealthServers;
  /** Returns the status, one header and the body, or undefined if the connection is refused. */
  check(port: number): Promise<unknown[] | undefined>;
}

function real(): HealthFixture {
  const check = async (port: number) => {
    const response = await fetch(`http://127.0.0.1:${port}/healthz`).catch(() => undefined);
    return response && [response.status, response.headers.get('x-own'), await response.text()];
  };
  return { servers: realHealthServers, check };
}

function memory(): HealthFixture {
  const servers = new MemoryHealthServers();
  const check = async (port: number) => {
    const response = await servers.request(port);
    return response && [response.status, response.headers['x-own'], response.body];
  };
  return { servers, check };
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
)(
  '%s: serves the current status, holds its port exclusively and releases it on close',
  async (_, createFixture) => {
    const { servers, check } = createFixture();
    const port = await freePort();
    let status: 200 | 503 = 200;
    const healthServer = await servers.open(port, () => ({
      status,
      headers: { 'x-own': 'yes' },
      body: `${status}`,
    }));
    expect(await check(port)).toEqual([200, 'yes', '200']);
    status = 503;
    expect(await check(port)).toEqual([503, 'yes', '503']);
    await expect(servers.open(port, () => ({ status, headers: {}, body: '' }))).rejects.toMatchObject({
      code: 'SETUP',
      message: `cannot listen on port ${port}: address already in use`,
    });
    await healthServer.close();
    expect(await check(port)).toBeUndefined();
  },
);

// Reads from /proc which sockets and files processes have open. Without /proc, it finds none.
import { constants, readlinkSync } from 'node:fs';
import { entriesOf, procText } from '../../programs/process.ts';

/** A socket's peer or a written file. */
export interface Target {
  readonly sort: 'socket' | 'file';
  /** `HOST:PORT` or a path. */
  readonly name: string;
  readonly port?: number;
}

/** Empty if the descriptor has been closed. */
function linkOf(path: string): string {
  try {
    return readlinkSync(path);
  } catch {
    return '';
  }
}

function rowsOf(table: string): string[][] {
  const lines = procText(`/proc/net/${table}`).trim().split('\n');
  return lines.slice(1).map((line) => line.trim().split(/\s+/));
}

function descriptorsOf(pid: number): { fd: number; link: string }[] {
  return entriesOf(`/proc/${pid}/fd`).map((fd) => ({
    fd: Number(fd),
    link: linkOf(`/proc/${pid}/fd/${fd}`),
  }));
}

/** The peers of the computer's IP sockets, by the link of their descriptor. Accepted connections are left out. */
function peers(): Map<string, Target> {
  const rows = ['tcp', 'tcp6', 'udp', 'udp6'].flatMap(rowsOf);
  const portOf = (address = ''): number => Number.parseInt(address.slice(-4), 16);
  const listening = new Set(rows.filter((row) => row[3] === '0A').map((row) => portOf(row[1])));
  return new Map(
    rows
      .filter((row) => !listening.has(portOf(row[1])))
      .map((row) => {
        const bytes = Buffer.from(row[2]!.slice(0, -5), 'hex').swap32();
        const host =
          bytes.length === 4
            ? bytes.join('.')
            : new URL(`http://[${bytes.toString('hex').replace(/.{4}(?!$)/g, '$&:')}]`).hostname;
        const port = portOf(row[2]);
        return [`socket:[${row[9]}]`, { sort: 'socket', name: `${host}:${port}`, port }];
      }),
  );
}

/** Those of `pids` that have a connection to one of `ports`. */
export function connectedTo(pids: readonly number[], ports: readonly number[]): number[] {
  if (pids.length <= 1) return [...pids];
  const all = peers();
  return pids.filter((pid) =>
    descriptorsOf(pid).some(({ link }) => ports.includes(all.get(link)?.port ?? 0)),
  );
}

export function openTargets(pids: readonly number[]): Target[] {
  const all = peers();
  const unix = new Set(rowsOf('unix').map((row) => `socket:[${row[6]}]`));
  return pids.flatMap((pid) =>
    descriptorsOf(pid).flatMap(({ fd, link }): Target | Target[] => {
      // The standard streams are Unix sockets to the test. /proc does not name the peer of any.
      if (unix.has(link)) return fd > 2 ? { sort: 'socket', name: 'unix' } : [];
      if (!link.startsWith('/')) return all.get(link) ?? [];
      const flags = Number.parseInt(
        /^flags:\s*(\d+)/m.exec(procText(`/proc/${pid}/fdinfo/${fd}`))?.[1] ?? '0',
        8,
      );
      return flags & (constants.O_WRONLY | constants.O_RDWR) ? { sort: 'file', name: link } : [];
    }),
  );
}

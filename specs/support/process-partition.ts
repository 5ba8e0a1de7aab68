// Partitions a running process from the network by dropping its TCP traffic in both directions. The nftables rules
// match only the ports of that process.
import { readdir, readFile, readlink } from 'node:fs/promises';
import { runProgram } from '../../messaging/system/programs.ts';

/**
 * Resolves to the function that heals the partition. New connections to `newPorts` are dropped too, so no other process
 * may need to open one in the meantime.
 */
export async function partitionProcess(
  pid: number,
  newPorts: readonly number[],
): Promise<() => Promise<void>> {
  const table = `inet troupe_cut_${pid}`;
  const ports = `{ ${[...(await portsOf(pid))].join(', ')} }`;
  const rules = [`tcp dport ${ports} drop`, `tcp sport ${ports} drop`];
  if (newPorts.length > 0) rules.push(`tcp dport { ${newPorts.join(', ')} } tcp flags syn / syn,ack drop`);
  const chain = ['type filter hook input priority -10; policy accept;', ...rules].join('\n');
  await nft(`table ${table} {\nchain cut {\n${chain}\n}\n}\n`);
  return () => nft(`delete table ${table}\n`);
}

/** Returns the process's listening ports and the local ports of its connections. */
async function portsOf(pid: number): Promise<Set<number>> {
  const inodes = new Set<string>();
  for (const name of await readdir(`/proc/${pid}/fd`)) {
    const target = await readlink(`/proc/${pid}/fd/${name}`).catch(() => '');
    const inode = /^socket:\[(\d+)\]$/.exec(target)?.[1];
    if (inode !== undefined) inodes.add(inode);
  }
  const ports = new Set<number>();
  for (const file of ['/proc/net/tcp', '/proc/net/tcp6']) {
    for (const line of (await readFile(file, 'utf8').catch(() => '')).split('\n').slice(1)) {
      const fields = line.trim().split(/\s+/);
      if (fields.length > 9 && inodes.has(fields[9]!))
        ports.add(Number.parseInt(fields[1]!.split(':')[1]!, 16));
    }
  }
  return ports;
}

async function nft(text: string): Promise<void> {
  const { exitCode, stderr } = await runProgram('nft', ['-f', '-'], text);
  if (exitCode !== 0) throw new Error(`nft: ${stderr}`);
}

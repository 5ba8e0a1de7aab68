// Pauses a process. Each of its threads stops only when it is next scheduled, and until then a server can still reply.
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

export async function pauseProcess(pid: number): Promise<void> {
  process.kill(pid, 'SIGSTOP');
  const tasks = `/proc/${pid}/task`;
  const isStopped = (thread: string) => /\) T /.test(readFileSync(`${tasks}/${thread}/stat`, 'utf8'));
  while (!readdirSync(tasks).every(isStopped)) await sleep(5);
}

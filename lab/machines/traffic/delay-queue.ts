// Delays the packets that a machine's rules have marked. They wait in a netfilter queue of the kernel, and a small
// program releases each when its time is up. Unlike netem, a queue sees packets before they are masqueraded.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Clock } from '../../../messaging/ports.ts';
import { poll } from '../../../messaging/retry.ts';
import { isRunning } from '../../../messaging/system/process-state.ts';
import {
  killAndWait,
  processPolling,
  signalProcess,
  systemPath,
} from '../../../messaging/system/processes.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { type LabPlan, namespaceOf } from '../plan.ts';
import { perlHelpers } from '../relay.ts';
import { namespacePath, runInNamespace } from '../tools.ts';
import { DELAY_MASK } from './rules.ts';

const MARK = 'troupe-lab-delay';
const EXIT_TIMEOUT_MS = 5_000;
const QUEUE_RULE = `-t mangle -m mark ! --mark 0/${DELAY_MASK} -j NFQUEUE --queue-num 0 --queue-bypass`.split(
  ' ',
);

/**
 * Speaks the protocol of linux/netfilter/nfnetlink_queue.h. Its first message binds queue 0, asks for metadata only,
 * limits the queue to 10,000 packets and leaves large packets unsegmented. Packets with equal delays keep their order.
 * SIGTERM releases all packets.
 */
const PROGRAM = `use strict; use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);
socket(my $kernel, 16, 3, 12) or die "netlink: $!\\n";
setsockopt($kernel, 1, 33, 16 << 20);
sub request {
  my ($type, $flags, %attributes) = @_;
  my $body = join '', map { pack 'S S a* x!4', 4 + length $attributes{$_}, $_, $attributes{$_} } keys %attributes;
  send($kernel, pack('L S S x12', 20 + length $body, $type, $flags) . $body, 0) or die "netlink: $!\\n";
}
request(0x302, 5, 1 => pack('C x3', 1), 2 => pack('N C', 0, 1), 3 => pack('N', 10000),
  4 => pack('N', 4), 5 => pack('N', 4));
recv($kernel, my $message, 65536, 0);
my ($type, $error) = unpack 'x4 S x10 l', $message;
if ($type == 2 && $error) { $! = -$error; die "netfilter queue: $!\\n" }
my ($ending, %queues);
$SIG{TERM} = sub { $ending = 1 };
print STDERR "ready\\n";
while (1) {
  my $isLast = $ending;
  while (defined recv($kernel, $message, 65536, 0x40)) {
    next unless unpack('x4 S', $message) == 0x300;
    my %values;
    for (my $at = 20; $at < length $message;) {
      my ($length, $name, $value) = unpack "x$at S S N", $message;
      $values{$name} = $value;
      $at += ($length + 3) & ~3;
    }
    my ($id, $mark) = @values{1, 3};
    push @{$queues{$mark >> 16}}, [clock_gettime(CLOCK_MONOTONIC) + ($mark >> 16) / 1000, $id, $mark & 0xffff];
  }
  my ($now, $wait) = (clock_gettime(CLOCK_MONOTONIC), 1);
  for my $queue (values %queues) {
    while (@$queue && ($isLast || $queue->[0][0] <= $now)) {
      my (undef, $id, $mark) = @{shift @$queue};
      request(0x301, 1, 2 => pack('N N', 1, $id), 3 => pack('N', $mark));
    }
    $wait = $queue->[0][0] - $now if @$queue && $queue->[0][0] - $now < $wait;
  }
  exit if $isLast;
  vec(my $readable, fileno($kernel), 1) = 1;
  select($readable, undef, undef, $wait);
}
`;

export function delayQueuePids(plan: LabPlan, machine: string): number[] {
  return perlHelpers(MARK, plan, machine).map(({ pid }) => pid);
}

/** Idempotent. The iptables rules match only marked packets, so they stay until power-off. Errors: `SETUP`. */
export async function startDelayQueue(plan: LabPlan, machine: string): Promise<void> {
  if (delayQueuePids(plan, machine).length > 0) return;
  const namespace = namespaceOf(plan.name, machine);
  try {
    // More kernels have the NFQUEUE target of iptables than the queue statement of nftables.
    for (const chain of ['INPUT', 'POSTROUTING']) {
      const iptables = (verb: string) =>
        runInNamespace(namespace, 'iptables', ['-w', verb, chain, ...QUEUE_RULE]);
      await iptables('-C').catch(() => iptables('-A'));
    }
    const args = [
      `--net=${namespacePath(namespace)}`,
      '--',
      'perl',
      '-e',
      PROGRAM,
      MARK,
      plan.directory,
      machine,
    ];
    const child = spawn('nsenter', args, {
      detached: true,
      cwd: '/',
      stdio: ['ignore', 'ignore', 'pipe'],
      env: { PATH: systemPath() },
    });
    const [output] = await Promise.race([
      once(child.stderr, 'data'),
      once(child, 'close').then(() => ['perl exited']),
    ]);
    child.stderr.destroy();
    child.unref();
    if (String(output) !== 'ready\n') throw new Error(String(output).trim());
  } catch (cause) {
    const hint =
      "A delay needs perl with Time::HiRes (Debian's package perl), iptables and the kernel's NFQUEUE target.";
    throw new TroupeError(
      'SETUP',
      `cannot delay packets on ${machine}: ${(cause as Error).message}. ${hint}`,
      { cause },
    );
  }
}

/** Delivers the packets that are waiting. Idempotent. */
export async function stopDelayQueue(plan: LabPlan, machine: string, clock: Clock): Promise<void> {
  const pids = delayQueuePids(plan, machine);
  for (const pid of pids) signalProcess(pid, 'SIGTERM');
  if (await poll(processPolling(clock, EXIT_TIMEOUT_MS), undefined, () => !pids.some(isRunning))) return;
  await killAndWait(pids, clock, EXIT_TIMEOUT_MS);
}

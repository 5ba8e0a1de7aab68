// Delays and drops frames in userspace, for kernels without netem. A small program relays frames between two TAP
// devices on the switch. It is written in Perl, which every Debian system has and which can open the devices. It is
// found in the process table by its command line.
import { spawn } from 'node:child_process';
import { closeSync, openSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { writeDurablySync } from '../../messaging/nats-server/durable-file.ts';
import type { Clock } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';
import { isOtherDirectoryFor } from '../../messaging/system/process-paths.ts';
import { commandLine, killAndWait, processPolling, systemPath } from '../../messaging/system/processes.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { type LabPlan, labPaths, namespaceOf, SWITCH } from './plan.ts';
import { linksIn, namespacePath } from './tools.ts';

const MARK = 'troupe-lab-relay';
const READY_WITHIN_MS = 10_000;
const EXIT_TIMEOUT_MS = 5_000;

/**
 * $ARGV: marker, directory, machine, and the file with the one-way delay in milliseconds and the loss in percent. The
 * file is read for each batch of frames, so that a change needs no restart. Frames keep their order. A full queue drops
 * the newest frame, as a router does.
 */
const RELAY = `use strict; use Fcntl; use Time::HiRes qw(time);
my (undef, undef, $machine, $file) = @ARGV;
sub tap {
  sysopen(my $device, '/dev/net/tun', O_RDWR | O_NONBLOCK) or die "/dev/net/tun: $!\\n";
  ioctl($device, 0x400454ca, pack('a16 s x22', $_[0], 0x1002)) or die "$_[0]: $!\\n";
  return $device;
}
my @taps = (tap($machine . 'a'), tap($machine . 'b'));
my @queues = ([], []);
while (1) {
  my $wait;
  for my $queue (@queues) {
    next unless @$queue;
    my $left = $queue->[0][0] - time;
    $left = 0 if $left < 0;
    $wait = $left if !defined $wait || $left < $wait;
  }
  my $readable = '';
  vec($readable, fileno($_), 1) = 1 for @taps;
  select($readable, undef, undef, $wait);
  open(my $settings, '<', $file) or die "$file: $!\\n";
  my ($delay, $loss) = split ' ', <$settings>;
  for my $side (0, 1) {
    while (sysread($taps[$side], my $frame, 65536)) {
      next if rand(100) < $loss || @{$queues[$side]} >= 10000;
      push @{$queues[$side]}, [time() + $delay / 1000, $frame];
    }
    while (@{$queues[$side]} && $queues[$side][0][0] <= time()) {
      syswrite($taps[1 - $side], (shift @{$queues[$side]})->[1]);
    }
  }
}
`;

export interface LinkImpairment {
  /** The delay in each direction. */
  readonly delayMs: number;
  readonly lossPercent: number;
}

/** The relay's two TAP devices: `outer` joins the segment, and `inner` is bridged to the machine's port. */
export function relayDevices(machine: string) {
  return { outer: `${machine}a`, inner: `${machine}b` };
}

/** Starts the relay, and resolves when both devices exist. Errors: `SETUP`. */
export async function startRelay(
  plan: LabPlan,
  machine: string,
  slow: LinkImpairment,
  clock: Clock,
): Promise<void> {
  const directory = labPaths(plan.directory).machine(SWITCH);
  const path = join(directory, 'logs', `relay-${machine}.log`);
  const log = openSync(path, 'w', 0o600);
  const where = namespaceOf(plan.name, SWITCH);
  const args = [MARK, plan.directory, machine, writeSettings(plan, machine, slow)];
  const child = spawn('nsenter', [`--net=${namespacePath(where)}`, '--', 'perl', '-e', RELAY, ...args], {
    detached: true,
    cwd: '/',
    stdio: ['ignore', log, log],
    env: { PATH: systemPath() },
  });
  closeSync(log);
  let hasExited = false;
  for (const event of ['exit', 'error'] as const) child.once(event, () => (hasExited = true));
  child.unref();
  const { outer, inner } = relayDevices(machine);
  const hasDevices = async () => {
    const links = await linksIn(where);
    return links.includes(outer) && links.includes(inner);
  };
  await poll(
    processPolling(clock, READY_WITHIN_MS),
    undefined,
    async () => hasExited || (await hasDevices()),
  );
  if (!hasExited && (await hasDevices())) return;
  await stopRelay(plan, machine, clock);
  const why = readFileSync(path, 'utf8').trim() || 'its relay failed to start';
  const hint = 'The kernel has no netem, and the userspace fallback needs perl and TUN/TAP.';
  throw new TroupeError('SETUP', `${machine} cannot be slowed down: ${why}. ${hint}`);
}

/** Kills the relay, which also removes its devices. */
export async function stopRelay(plan: LabPlan, machine: string, clock: Clock): Promise<void> {
  const pids = perlHelpers(MARK, plan, machine).map(({ pid }) => pid);
  await killAndWait(pids, clock, EXIT_TIMEOUT_MS);
}

/** Changes the settings of the machine's relay. False if no relay that reads them is running. */
export function updateRelay(plan: LabPlan, machine: string, slow: LinkImpairment): boolean {
  const file = writeSettings(plan, machine, slow);
  return perlHelpers(MARK, plan, machine).some(({ settings }) => settings[0] === file);
}

/** Returns the path of the file. */
function writeSettings(plan: LabPlan, machine: string, { delayMs, lossPercent }: LinkImpairment): string {
  const file = join(labPaths(plan.directory).machine(SWITCH), `relay-${machine}`);
  writeDurablySync(file, `${delayMs} ${lossPercent}\n`);
  return file;
}

/** The Perl programs whose arguments are the marker, the lab's directory, the machine and their settings. */
export function perlHelpers(
  marker: string,
  plan: LabPlan,
  machine: string,
): { pid: number; settings: string[] }[] {
  return readdirSync('/proc').flatMap((name) => {
    const args = /^\d+$/.test(name) ? commandLine(Number(name)) : [];
    const at = args.indexOf(marker);
    if (at < 1 || !['perl', 'nsenter'].includes(basename(args[0]!))) return [];
    if (args[at + 1] !== plan.directory || args[at + 2] !== machine) return [];
    if (isOtherDirectoryFor(Number(name), plan.directory)) return [];
    return [{ pid: Number(name), settings: args.slice(at + 3) }];
  });
}

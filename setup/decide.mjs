// The setup's decisions as pure functions: what is missing, how to install it, and what to report. They read nothing
// and run nothing. The syntax must also work on old Node.js versions, because the version check is here.

const NEEDED_NODE = [20, 11];
export const COMMANDS = [
  'demo',
  'chaos',
  'check',
  'test',
  'test:core',
  'test:containers',
  'test:package',
  'test:system',
  'bench',
];

/** Returns an error message if this Node.js version is too old, or undefined. */
export function nodeProblem(version) {
  const [major, minor] = version.replace(/^v/, '').split('.').map(Number);
  if (major > NEEDED_NODE[0] || (major === NEEDED_NODE[0] && minor >= NEEDED_NODE[1])) return undefined;
  const needed = NEEDED_NODE.join('.');
  return `Node.js ${needed} or newer is needed, this is ${version}; see https://nodejs.org/en/download`;
}

/** Returns an error message if the command is unknown, or undefined. */
export function commandProblem(command) {
  if (COMMANDS.includes(command)) return undefined;
  const given = command === undefined ? 'no command given' : `unknown command "${command}"`;
  return `${given}; use npm run with one of ${COMMANDS.join(', ')}`;
}

/**
 * Returns true if node_modules matches the lock file: either the stamp has this lock file's digest, or npm's hidden
 * lock file (`hiddenText`) agrees with it. Optional packages may be absent.
 */
export function modulesFresh({ lockText, lockDigest, stamp, hiddenText }) {
  if (hiddenText === undefined) return false;
  if (stamp !== undefined && stamp.trim() === lockDigest) return true;
  const wanted = packagesOf(lockText);
  const installed = packagesOf(hiddenText);
  if (wanted === undefined || installed === undefined) return false;
  return Object.keys(wanted).every((path) => {
    if (path === '') return true;
    const { version, optional, devOptional, peer } = wanted[path];
    if (installed[path] === undefined) return Boolean(optional || devOptional || peer);
    return installed[path].version === version;
  });
}

function packagesOf(text) {
  try {
    const { packages } = JSON.parse(text);
    return typeof packages === 'object' && packages !== null ? packages : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns the packages of the table that this machine lacks. A package is present if dpkg reports `installed`. It is
 * also present if dpkg does not have it but all its programs exist, such as a vendor's containerd, which must not be
 * replaced. A half-installed package counts as missing.
 */
export function missingPackages({ packages, dpkgOutput, provided }) {
  const status = new Map(dpkgOutput.split('\n').map((line) => line.trim().split(/\s+/)));
  return packages.filter(({ name, provides }) => {
    const packageStatus = status.get(name);
    if (packageStatus === 'installed') return false;
    if (packageStatus !== undefined && packageStatus !== 'not-installed' && packageStatus !== 'config-files')
      return true;
    return !provides.every((program) => provided.includes(program));
  });
}

/** CAP_CHOWN, DAC_OVERRIDE, KILL, SETUID, NET_ADMIN, SYS_CHROOT, SYS_ADMIN and MKNOD, which `troupe doctor` requires. */
const CONTAINER_CAPABILITIES = [0, 1, 5, 7, 12, 18, 21, 27];

/**
 * Returns false if no package would let root run containers, as in an unprivileged container. `status` and `mounts` are
 * those files of /proc/self.
 */
export function canRunContainers({ status, mounts }) {
  const [, bits = '0'] = /^CapEff:\s*\w*(\w{8})$/m.exec(status) || [];
  const hasCapabilities = CONTAINER_CAPABILITIES.every((bit) => (Number.parseInt(bits, 16) >>> bit) & 1);
  return hasCapabilities && /^\S+ \/sys\/fs\/cgroup\S* cgroup2? rw\b/m.test(mounts);
}

/** Tools, types, and libraries of specs and examples. The command imports none of them. */
const NOT_FOR_DEMO = [
  /^@(biomejs|hono|kubernetes|swc|types|xstate)\//,
  /^@nats-io\/(jetstream|kv|services)$/,
  /^(express|fast-check|hono|ioredis|jest|kubernetes-types|pg|playwright-core|react(-dom)?|typescript|vitest|xstate-\w+|zod)$/,
];

/** Returns a package.json with only the dependencies that the demo needs. */
export function demoManifest({ name, version, dependencies, devDependencies = {} }) {
  const needed = Object.entries(devDependencies).filter(
    ([one]) => !NOT_FOR_DEMO.some((rule) => rule.test(one)),
  );
  return { name, version, dependencies, devDependencies: Object.fromEntries(needed) };
}

/** Returns the apt-get arguments that install these packages without removing any others. */
export function installArguments(names) {
  return ['install', '-y', '--no-install-recommends', '--no-remove', ...APT_OPTIONS, ...names];
}

export const APT_OPTIONS = ['-q', '-o', 'DPkg::Lock::Timeout=120', '-o', 'Acquire::Retries=2'];

/** Returns why the missing packages cannot be installed here, with a fix, or undefined if they can. */
export function installProblem({ names, root, debian }) {
  const list = names.join(' ');
  if (!debian) {
    return `missing on this machine: ${list}; it has no apt-get, so install these by its own means and run again`;
  }
  if (!root) {
    return `Debian packages are missing; as root run: apt-get install -y --no-install-recommends ${list}`;
  }
  return undefined;
}

/**
 * Returns why apt-get failed. A failed update is reported as the cause, because without package lists apt-get only
 * reports an unknown package.
 */
export function aptCause({ update, install }) {
  const failedUpdate = linesWith(update, /^(E: |W: Failed to fetch )/);
  const failedInstall = linesWith(install, /^E: /);
  return failedUpdate[0] || failedInstall[failedInstall.length - 1] || 'apt-get failed';
}

/** Returns a one-line message for a failed apt-get install. */
export function aptProblem({ names, update, install }) {
  const cause = aptCause({ update, install });
  const fix = OFFLINE.test(`${update}${install}`)
    ? 'the package server cannot be reached: connect this machine, or install by hand'
    : 'fix that, then run';
  return `Debian packages not installed (${cause}); ${fix}: apt-get install -y ${names.join(' ')}`;
}

const OFFLINE =
  /Temporary failure resolving|Could not connect|Unable to connect|Network is unreachable|timed out/i;

function linesWith(output, pattern) {
  const lines = output.split('\n').filter((line) => pattern.test(line));
  return lines.map((line) => line.replace(/^[EW]: /, '').trim());
}

/** Returns npm's output without the warnings about unknown settings and deprecations. Errors are always kept. */
export function npmOutput(output) {
  return output
    .split('\n')
    .filter((line) => !/^npm warn (Unknown|deprecated)/i.test(line))
    .join('\n')
    .trim();
}

/** Returns the exit code that a shell would report for this child process. */
export function exitCodeOf({ code, signal }) {
  if (signal) return 128 + ({ SIGHUP: 1, SIGINT: 2, SIGKILL: 9, SIGTERM: 15 }[signal] || 1);
  return code === null || code === undefined ? 1 : code;
}

/**
 * Sums the parts of a test run. A part is `{name, passed, failed, skipped}`. Skipped specs count as failed, so that
 * none is skipped unnoticed, unless the user selected specs with arguments.
 */
export function summaryOf(parts, chosen) {
  const sum = (field) => parts.reduce((total, part) => total + (part[field] || 0), 0);
  const skipped = chosen ? 0 : sum('skipped');
  const passed = sum('passed');
  const failed = sum('failed') + skipped;
  const lines = parts
    .filter((part) => part.failed > 0 || (!chosen && part.skipped > 0))
    .map((part) => {
      const suffix = part.why ? `: ${part.why}` : '';
      return `failed in ${part.name}: ${part.failed + (chosen ? 0 : part.skipped || 0)}${suffix}`;
    });
  return { lines, last: `${passed} passed, ${failed} failed`, code: failed === 0 && passed > 0 ? 0 : 1 };
}

const LISTED_FILES = 10;

/** Returns a table of the spec files that took the most CPU time. A file is `{path, cpuMs, wallMs}`. */
export function costTable(files) {
  if (files.length === 0) return [];
  const seconds = (ms) => `${(ms / 1000).toFixed(1)} s`.padStart(9);
  const row = ({ path, cpuMs, wallMs }) => `${seconds(cpuMs)}${seconds(wallMs)}  ${path}`;
  const sum = (field) => files.reduce((total, file) => total + file[field], 0);
  const costliest = [...files].sort((a, b) => b.cpuMs - a.cpuMs).slice(0, LISTED_FILES);
  const total = { path: `all files (${files.length})`, cpuMs: sum('cpuMs'), wallMs: sum('wallMs') };
  return ['      CPU     wall  most expensive spec files', ...costliest.map(row), row(total)];
}

const SHORT_SPEC_MS = 1_000;

/** Lists the short specs that took more CPU time than they should. That depends on the computer, so none fails for it. */
export function slowSpecs(files) {
  return files.flatMap(({ path, specs = [] }) =>
    specs
      .filter(({ cpuMs }) => cpuMs > SHORT_SPEC_MS)
      .map(({ title, cpuMs }) => `slow: ${(cpuMs / 1000).toFixed(1)} s of CPU time in ${path}: ${title}`),
  );
}

/** Counts the results of one jest run from the reporter's file. `result` is undefined if no file was written. */
export function jestPart({ name, result, code, late }) {
  if (result === undefined) {
    return {
      name,
      passed: 0,
      failed: 1,
      skipped: 0,
      why: late || `jest ended with ${code} before it reported`,
    };
  }
  const failed = result.failed + result.brokenFiles;
  const part = { name, passed: result.passed, failed, skipped: result.skipped };
  if (late) return { ...part, failed: failed + 1, why: late };
  if (code !== 0 && failed === 0) return { ...part, failed: 1, why: `jest ended with ${code}` };
  return part;
}

/** The folders of specs/ that `npm test` runs. specs/conformance is one of them, for its in-memory side. */
export function nodeFolders(files) {
  const specs = files.filter((path) => path.endsWith('.spec.ts')).map((path) => path.split('/'));
  const names = [...new Set(specs.filter((parts) => parts.length > 2).map((parts) => parts[1]))].sort();
  return names.filter((name) => !['system', 'exclusive', 'kernel', 'machine'].includes(name));
}

/**
 * Chooses qemu's accelerator from /proc/cpuinfo. A virtual machine may have /dev/kvm without the CPU flags for it, and
 * a guest then hangs. Under emulation the guest's clock counts instructions, so that no spec times out because this
 * machine is busy. Each instruction takes 2^`shift` ns.
 */
export function acceleratorsOf(cpuinfo, shift = 1) {
  const hasVirtualization = /^flags\s*:.*\b(vmx|svm)\b/m.test(cpuinfo);
  if (hasVirtualization) return ['-accel', 'kvm', '-accel', 'tcg'];
  return ['-accel', 'tcg,thread=single', '-icount', `shift=${shift}`];
}

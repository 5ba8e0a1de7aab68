// Looks for the programs of the packages in setup/debian.json, however they were installed.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageFile } from '../../messaging/system/index.ts';
import { type Check, type ComputerProbe, missing, ok, warning } from './check.ts';

interface PackageRow {
  readonly name: string;
  readonly why: string;
  readonly provides: readonly string[];
  /** The programs are not in `PATH`, but in the first of these directories that has the first program. */
  readonly directories?: readonly string[];
  /** The program counts only if it is statically linked. */
  readonly static?: boolean;
  /** A node does not start without its first program, and runs no pod without the others. */
  readonly required?: boolean;
  /** The service that the package starts. */
  readonly service?: string;
  /** Only specs and benchmarks need it. */
  readonly development?: boolean;
  /** Pods run without it, so its absence is only a warning. */
  readonly optional?: boolean;
}

/** Reads the list of packages that the setup script installs. */
function packageTable(): PackageRow[] {
  const table = JSON.parse(readFileSync(packageFile('setup/debian.json'), 'utf8')) as {
    packages: PackageRow[];
  };
  return table.packages.filter(({ development }) => !development);
}

async function lackingPrograms(probe: ComputerProbe, row: PackageRow): Promise<string[]> {
  const lacking: string[] = [];
  for (const program of await programsOf(probe, row)) {
    if (!(await isInstalled(probe, program))) lacking.push(program);
    else if (row.static && (await probe.run('ldd', [program])).stdout.includes('=>'))
      lacking.push(`a statically linked ${program}`);
  }
  return lacking;
}

async function programsOf(
  probe: ComputerProbe,
  { provides, directories }: PackageRow,
): Promise<readonly string[]> {
  if (!directories) return provides;
  const candidates = directories.map((directory) => provides.map((name) => join(directory, name)));
  for (const programs of candidates) if (await isInstalled(probe, programs[0]!)) return programs;
  return candidates[0]!;
}

export async function isInstalled(probe: ComputerProbe, program: string): Promise<boolean> {
  if (!program.startsWith('/')) return (await probe.program(program)) !== undefined;
  return (((await probe.mode(program)) ?? 0) & 0o111) !== 0;
}

export async function missingPackages(
  probe: ComputerProbe,
  table: readonly PackageRow[] = packageTable(),
): Promise<(PackageRow & { lacking: string[] })[]> {
  const rows = [];
  for (const row of table) {
    const lacking = await lackingPrograms(probe, row);
    if (lacking.length > 0 && !(await hasAlternative(probe, row.name))) rows.push({ ...row, lacking });
  }
  return rows;
}

export async function installedPackagesCheck(probe: ComputerProbe): Promise<Check> {
  const found: string[] = [];
  for (const row of packageTable())
    if ((await lackingPrograms(probe, row)).length === 0) found.push(row.name);
  return ok('packages', found.join(' '));
}

/** Returns one check for each selected package that is missing. */
export async function packageChecks(
  probe: ComputerProbe,
  isSelected: (row: PackageRow) => boolean,
): Promise<Check[]> {
  const isDebian = await isDebianFamily(probe);
  const rows = await missingPackages(probe, packageTable().filter(isSelected));
  return rows.map(({ name, why: reason, lacking, optional }) =>
    (optional ? warning : missing)(
      name,
      `${lacking.join(', ')} not found; purpose: ${reason}`,
      isDebian ? `apt-get install ${name}` : `install this system's equivalent of the Debian package ${name}`,
    ),
  );
}

/** An incomplete package has its first program, but lacks another. */
export async function requiredPackageChecks(
  probe: ComputerProbe,
  state: 'absent' | 'incomplete',
): Promise<Check[]> {
  const names = new Set<string>();
  for (const row of packageTable().filter(({ required }) => required)) {
    const [first] = await programsOf(probe, row);
    if ((await isInstalled(probe, first!)) === (state === 'incomplete')) names.add(row.name);
  }
  return packageChecks(probe, ({ name }) => names.has(name));
}

export async function isDebianFamily(probe: ComputerProbe): Promise<boolean> {
  const release = (await probe.read('/etc/os-release')) ?? '';
  return /^ID(_LIKE)?=.*\b(debian|ubuntu)\b/m.test(release) && (await probe.program('apt-get')) !== undefined;
}

/** One OCI runtime is enough; the `runtime` check reports whether it works with this containerd. */
async function hasAlternative(probe: ComputerProbe, name: string): Promise<boolean> {
  const other = { crun: 'runc', runc: 'crun' }[name];
  return other !== undefined && (await probe.program(other)) !== undefined;
}

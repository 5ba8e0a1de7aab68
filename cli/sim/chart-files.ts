// Makes a temporary copy of a chart that renders as it would in an upgrade.
import { cp, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { nextVersion } from '../../lab/check/release.ts';
import { runTool } from '../../lab/registry/tool.ts';
import type { Io } from '../io.ts';

const TIMEOUT_MS = 60_000;
/** `helm template` always renders the first revision. */
const REVISION = /[$\w.]*\.Release\.Revision\b/g;
const LOOKUP = /\blookup\s+["$(.]/;

export interface ChartCopy extends AsyncDisposable {
  readonly path: string;
  /** Whether the template, by its path in the chart, or a helper that it may use reads objects from the cluster. */
  looksUp(template: string): boolean;
  /** Whether any template may do so. */
  readonly hasLookup: boolean;
}

export async function copyForUpgrade(
  chart: string,
  bumpsVersion: boolean,
  env: Io['env'],
): Promise<ChartCopy> {
  const root = await mkdtemp(join(tmpdir(), 'troupe-chart-'));
  const remove = (): Promise<void> => rm(root, { recursive: true, force: true });
  const unpack = (file: string, directory: string) =>
    runTool('tar', ['-xzf', resolve(file), '-C', directory], { env, timeoutMs: TIMEOUT_MS });
  try {
    if ((await stat(chart)).isFile()) await unpack(chart, root);
    else
      await cp(chart, join(root, 'chart'), {
        recursive: true,
        dereference: true,
        filter: (file) => !/(^|\/)(\.git|node_modules)$/.test(file),
      });
    const path = join(root, (await readdir(root))[0]!);
    const texts = new Map<string, string>();
    const files = await readdir(path, { recursive: true });
    for (const file of files.filter((one) => /(^|\/)templates\/.*\.(ya?ml|tpl)$/.test(one))) {
      const text = await readFile(join(path, file), 'utf8');
      texts.set(file, text);
      if (text.includes('.Release.Revision')) await writeFile(join(path, file), text.replace(REVISION, '2'));
    }
    if (bumpsVersion) {
      const file = join(path, 'Chart.yaml');
      await writeFile(
        file,
        (await readFile(file, 'utf8')).replace(/^(version|appVersion):[^#\n]*/gm, nextVersion),
      );
    }
    const hasHelper =
      files.some((file) => file.endsWith('.tgz')) ||
      [...texts].some(([file, text]) => /\/_[^/]*$/.test(file) && LOOKUP.test(text));
    // The templates of a packed subchart are not read.
    const looksUp = (template: string): boolean => {
      const text = texts.get(template);
      return (
        text === undefined ||
        LOOKUP.test(text) ||
        (hasHelper && !/\brand[A-Z]|uuidv4/.test(text)) ||
        (hasHelper && /include.*(secret|password|lookup)/i.test(text))
      );
    };
    const hasLookup = hasHelper || [...texts.values()].some((text) => LOOKUP.test(text));
    return { path, looksUp, hasLookup, [Symbol.asyncDispose]: remove };
  } catch (error) {
    await remove();
    throw error;
  }
}

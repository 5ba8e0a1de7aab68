// Moves the large inputs of one activation's record to pages (input-pages.ts), at the second commit that has
// them. Most invocations end with that commit, and so need no page.

import { inParallel } from '../../../messaging/parallel.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { groupBy } from '../../../schemas/group-by.ts';
import { removeInputs, writeInput } from '../store/pages/input-pages.ts';
import { PARALLEL_PAGES, type PageHost } from '../store/pages/pages.ts';
import type { InputPage, LargeInput } from '../store/record/shared-values.ts';

export class PagedInputs {
  private readonly host: PageHost;
  private readonly key: string;
  /** Those that the cached record names. */
  private named: readonly InputPage[];
  /** Those that may have been written for the next commit. */
  private added: readonly InputPage[] = [];
  /** The digests of the inputs of the last commit. */
  private seen = new Set<string>();

  constructor(host: PageHost, key: string, named: readonly InputPage[] = []) {
    this.host = host;
    this.key = key;
    this.named = named;
  }

  /** Resolves to the pages that the commit on `base` can name. An input whose write fails stays in the record. */
  async write(inputs: readonly LargeInput[], base: number): Promise<InputPage[]> {
    const byDigest = groupBy(inputs, ({ value, summary }) =>
      sha256(this.key + (summary?.digest ?? JSON.stringify(value))).slice(0, 32),
    );
    const [pages, added]: [InputPage[], InputPage[]] = [[], []];
    for (const [digest, copies] of byDigest) {
      const paths = copies.map(({ path }) => path);
      const known = this.named.find((page) => page.digest === digest);
      if (known) pages.push({ ...known, paths });
      else if (this.seen.has(digest) && copies.some(({ isShared }) => !isShared))
        added.push({ digest, base, paths });
    }
    this.seen = new Set(byDigest.keys());
    this.added = added;
    await inParallel(added, PARALLEL_PAGES, async (page) => {
      await writeInput(this.host.bucket, this.key, page, byDigest.get(page.digest)![0]!.value);
      pages.push(page);
    }).catch((error: unknown) => {
      const fields = { key: this.key, message: String(error) };
      this.host.world.trace.log('warn', 'an input stays in its record for this commit', fields);
    });
    return pages;
  }

  /** Call it after each commit, with the pages that it names. Removes the others in the background. */
  committed(pages: readonly InputPage[]): void {
    const obsolete = [...this.named, ...this.added].filter(
      ({ digest }) => !pages.some((one) => one.digest === digest),
    );
    this.named = pages;
    this.added = [];
    if (obsolete.length > 0) void removeInputs(this.host, this.key, obsolete);
  }
}

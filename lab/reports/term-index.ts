// Finds which of many terms occur in a text, at a cost that does not depend on their number. It is a radix tree. Pure.

const PREFIX_LENGTH = 4;

interface Branch {
  /** The characters between the parent and this branch. */
  readonly label: string;
  /** The position of the term that ends here. */
  rank?: number;
  /** By the first character of their label. */
  children?: Map<number, Branch>;
}

/** A hash of the last four characters, with seven bits of each. */
const roll = (hash: number, code: number): number => ((hash << 7) | (code & 0x7f)) & 0xfff_ffff;

export class TermIndex {
  readonly #terms: readonly string[];
  /** By the hash of a term's first characters, so that most positions of a text cost one lookup. */
  readonly #roots = new Map<number, Branch>();

  /** The terms must be distinct, and have at least four characters. */
  constructor(terms: readonly string[]) {
    this.#terms = terms;
    for (const [rank, term] of terms.entries()) this.#add(term, rank);
  }

  /** In the order in which the constructor got them. */
  termsIn(text: string): string[] {
    const ranks = new Set<number>();
    let hash = 0;
    for (let end = 1; end <= text.length; end += 1) {
      hash = roll(hash, text.charCodeAt(end - 1));
      let at = end - PREFIX_LENGTH;
      let branch = at < 0 ? undefined : this.#roots.get(hash);
      while (branch && text.startsWith(branch.label, at)) {
        if (branch.rank !== undefined) ranks.add(branch.rank);
        at += branch.label.length;
        branch = branch.children?.get(text.charCodeAt(at));
      }
    }
    return [...ranks].sort((left, right) => left - right).map((rank) => this.#terms[rank]!);
  }

  #add(term: string, rank: number): void {
    let siblings = this.#roots;
    let key = 0;
    for (let at = 0; at < PREFIX_LENGTH; at += 1) key = roll(key, term.charCodeAt(at));
    let rest = term;
    for (let branch = siblings.get(key); branch; branch = siblings.get(key)) {
      let shared = 0;
      while (shared < rest.length && rest[shared] === branch.label[shared]) shared += 1;
      if (shared < branch.label.length) {
        const tail: Branch = { ...branch, label: branch.label.slice(shared) };
        branch = { label: rest.slice(0, shared), children: new Map([[tail.label.charCodeAt(0), tail]]) };
        siblings.set(key, branch);
      }
      rest = rest.slice(shared);
      if (rest === '') {
        branch.rank = rank;
        return;
      }
      branch.children ??= new Map();
      siblings = branch.children;
      key = rest.charCodeAt(0);
    }
    siblings.set(key, { label: rest, rank });
  }
}

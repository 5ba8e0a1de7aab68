// The reasons for which a release is refused, each with the number of its actors and an example.

/** The maximum number of different problems in the error. */
export const MAX_PROBLEMS = 5;

export class ProblemList {
  private readonly found = new Map<string, { readonly key: string; count: number }>();

  add(text: string, key: string, count = 1): void {
    const problem = this.found.get(text) ?? { key, count: 0 };
    problem.count += count;
    if (this.found.size < MAX_PROBLEMS) this.found.set(text, problem);
  }

  get lines(): string[] {
    return [...this.found].map(([text, { key, count }]) => {
      const [problem, ...remedies] = text.split('\n');
      const actors = count === 1 ? key : `${count} actors, such as ${key}`;
      return [`- ${problem} (${actors})`, ...remedies].join('\n  ');
    });
  }
}

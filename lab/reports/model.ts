// The report of every test tool. A tool describes what ran, what it found and what it could not test. The verdict, the
// exit code, the text, the HTML page and the JUnit file are all derived from that.

/** A part of the HTML page that only one tool has, such as a timeline. It is drawn only if a page is written. */
export type Figure = () => Drawing | Promise<Drawing>;

export interface Drawing {
  /** A node of Preact. The public types reach this one, and users do not have that package. */
  readonly view: object | null;
  readonly css?: string;
}

/** One run or experiment, such as a seed or a fault. */
export interface TestCase {
  readonly group: string;
  readonly name: string;
  /** Why it has no result. If that leaves something untested, the tool also reports a gap. */
  readonly skipped?: string;
}

export interface Problem {
  /** The sort of problem, such as the name of an invariant. */
  readonly type: string;
  /** One line. For a gap, it also says what to change. */
  readonly message: string;
  /** What the option `accept` calls it, such as `exit:default/worker`. Without a name, it cannot be accepted. */
  readonly name?: string;
  /** The evidence, and how to repeat it. */
  readonly details?: readonly string[];
  /** Replaces `details` on the page. */
  readonly figure?: Figure;
  /** The cases that had it. Default: it is a case of its own. */
  readonly cases?: readonly TestCase[];
  /** For a finding: `strict: false` makes it a warning, as it does every gap. */
  readonly needsStrict?: boolean;
}

/** Remarks that change no verdict, such as assumptions. The text leaves them out. */
export interface Notes {
  readonly title: string;
  readonly items: readonly string[];
}

export interface TestReport {
  /** What was tested, such as the name of a scenario. */
  readonly title: string;
  /** What ran, such as `20 seeds in 3s`. It follows the verdict in the headline, so it states no verdict itself. */
  readonly summary: string;
  readonly elapsedMs?: number;
  readonly cases: readonly TestCase[];
  /** What is wrong with the tested system. */
  readonly findings: readonly Problem[];
  /** What was not tested, or could not be judged. */
  readonly gaps: readonly Problem[];
  readonly accepted?: readonly Problem[];
  readonly warnings: readonly string[];
  readonly notes?: readonly Notes[];
  /** Shown after the problems. */
  readonly figures?: readonly Figure[];
}

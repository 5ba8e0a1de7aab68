// Tests that form one story.
let hasFailed = false;

/** A test that needs what the previous step of its file has left, and fails at once after a failed one. */
export function step(title: string, body: () => Promise<void>): void {
  test(title, async () => {
    if (hasFailed) throw new Error('an earlier step failed');
    hasFailed = true;
    await body();
    hasFailed = false;
  });
}

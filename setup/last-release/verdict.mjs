// Decides which results of `npm run test:released` are failures. Pure.

/** A filtered run need not have a result for each corrected name. */
export function verdictOf(results, corrected, isFiltered) {
  const names = corrected.map(({ name }) => name);
  const stale = 'It does not differ from the release, so remove it from CORRECTED.';
  const failures = results.flatMap(({ name, difference }) => {
    const entry = corrected.find((one) => one.name === name);
    if (difference === undefined) return entry ? [`${name}\n${stale}`] : [];
    return entry && (entry.difference ?? difference) === difference ? [] : [`${name}\n${difference}`];
  });
  const passed = results.length - failures.length;
  for (const name of isFiltered ? [] : names)
    if (!results.some((result) => result.name === name))
      failures.push(`${name}\nIt is in CORRECTED, but did not run.`);
  if (results.length === 0) failures.push('no program or spec matches the filter');
  return { passed, failures };
}

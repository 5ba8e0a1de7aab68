// Injects limits that are not options of the product. Their module exports them as an object, and reads it at each use.
const replaced: { restore(): void }[] = [];

afterEach(() => {
  for (const property of replaced.splice(0)) property.restore();
});

/** Replaces these limits until the current test ends. */
export function injectLimits<Limits extends object>(limits: Limits, values: Partial<Limits>): void {
  for (const name of Object.keys(values) as (keyof Limits)[])
    replaced.push(jest.replaceProperty(limits, name, values[name] as Limits[keyof Limits]));
}

// `troupe annotate`: sets, changes and removes annotations of objects.
import { changeCommand } from '../change/metadata.ts';

export const command = changeCommand({
  verb: 'annotate',
  what: 'annotation',
  field: 'annotations',
  example: '  # Set the annotation "owner" and remove "old"\n  troupe annotate pod web owner=ann old-',
  done: () => 'annotated',
  clash: (present) => {
    const all = present.map(([key, value]) => `'${key}' already has a value (${value})`).join(', ');
    return `--overwrite is false but found the following declared annotation(s): ${all}`;
  },
});

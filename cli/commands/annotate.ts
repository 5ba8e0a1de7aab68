// `troupe annotate`: sets, changes and removes annotations of objects.
import { metadataCommand } from '../change/metadata.ts';

export const command = metadataCommand({
  verb: 'annotate',
  noun: 'annotation',
  field: 'annotations',
  example: '  # Set the annotation "owner" and remove "old"\n  troupe annotate pod web owner=ann old-',
  resultText: () => 'annotated',
  conflictMessage: (present) => {
    const all = present.map(([key, value]) => `'${key}' already has a value (${value})`).join(', ');
    return `--overwrite is false but found the following declared annotation(s): ${all}`;
  },
});

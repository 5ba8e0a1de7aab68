// `troupe image list`: shows the images that the cluster keeps, and the workloads that name them.

import { requestImages } from '../../client/images/requests.ts';
import { ageOf } from '../../schemas/columns/age.ts';
import type { ListedImage } from '../../schemas/protocols/images.ts';
import { alignTabs, TABLE_TABS } from '../print/tabs.ts';
import type { Session } from '../session.ts';

const MAX_USERS = 3;
const HEADER = ['IMAGE', 'ARCHITECTURE', 'SIZE', 'AGE', 'NODES', 'USED BY'];

const mebibytes = (bytes: number) => `${Math.ceil(bytes / 2 ** 20)}Mi`;

export async function listImages(session: Session): Promise<number> {
  const client = await session.client();
  const images: ListedImage[] = [];
  let total = '';
  await requestImages({ client, signal: session.io.signal }, 'list', {}, (report) => {
    if ('image' in report) images.push(report.image);
    else if ('usedBytes' in report)
      total = `The cluster keeps ${mebibytes(report.usedBytes)} of at most ${mebibytes(report.limitBytes)}.`;
  });
  images.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
  const now = client.raw.requester.clock.now();
  const rows = images.map(({ name, architectures, sizeBytes, importedAt, selector = '<all>', usedBy }) => {
    const more = usedBy.length > MAX_USERS ? ` + ${usedBy.length - MAX_USERS} more...` : '';
    const users = `${usedBy.slice(0, MAX_USERS).join(',')}${more}` || '<none>';
    return [name, architectures.join(','), mebibytes(sizeBytes), ageOf(importedAt, now), selector, users];
  });
  const table = [HEADER, ...rows].map((row) => row.join('\t')).join('\n');
  if (rows.length > 0)
    for (const line of alignTabs(table, TABLE_TABS).trimEnd().split('\n')) session.print(line);
  else session.warn('No images found.');
  for (const { name, problem } of images)
    if (problem) session.warn(`Warning: import ${name} again, or no further node gets it: ${problem}`);
  session.warn(total);
  return 0;
}

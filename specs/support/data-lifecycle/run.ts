// One seeded run: an installation, and the model of what it must hold.

import { statePaths } from '../../../daemon/state/state-directory.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import type { Random } from '../../../messaging/ports.ts';
import { isApiValidFor } from '../api-certificate.ts';
import { DATA, type Data, emptyModel } from './data.ts';
import { defaultBackups } from './default-backups.ts';
import { keptImages } from './kept-images.ts';
import { API_NAME, eventually, MAX_PODS, type Site, STORE, TODAY } from './site.ts';
import { volumeSnapshots } from './volume-snapshots.ts';

/** History is kept for 30 s, and a tombstone for another 150 s. */
const COMPACTED_MS = 360_000;

export class Run {
  readonly site: Site;
  readonly random: Random;
  readonly model = emptyModel();
  readonly #written = new Set<string>();
  readonly #data: Record<string, Data>;
  #rounds = 0;

  constructor(site: Site, seed: number) {
    this.site = site;
    this.#data = {
      'kept images': keptImages(site),
      'volume snapshots': volumeSnapshots(site),
      ...DATA,
      'default backups': defaultBackups(site),
    };
    this.random = seededRandom(seed).fork('run');
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.random.below(choices.length)]!;
  }

  /** Compares all that was written with the model, and then writes more of each sort of data. */
  async round(names = Object.keys(this.#data)): Promise<void> {
    const { site, model, random } = this;
    await site.startService();
    await using clients = await site.connect();
    const members = site.machines.length;
    const round = {
      ...clients,
      model,
      random,
      members,
      service: site.service!,
      number: ++this.#rounds,
    };
    for (const { directory } of site.checkout === TODAY ? site.machines : [])
      await eventually(async () =>
        expect(await isApiValidFor(statePaths(directory).kubeconfig, API_NAME)).toBe(true),
      );
    const first = site.machines.find((machine) => machine === site.firstMachine);
    if (first && site.checkout === TODAY)
      await eventually(async () =>
        expect(await clients.troupe.get('nodes', first.name)).toHaveProperty(
          'status.capacity.pods',
          MAX_PODS,
        ),
      );
    const differences: string[] = [];
    const compare = (name: string) =>
      this.#data[name]!.compare(round).catch(({ message }) => differences.push(`${name}: ${message}`));
    await Promise.all(names.filter((name) => this.#written.has(name)).map(compare));
    if (differences.length > 0) throw new Error(differences.join('\n\n'));
    for (const name of names) {
      const data = this.#data[name]!;
      if (data.needsCluster && members === 0) continue;
      await data
        .write(round)
        .catch(({ message }) => Promise.reject(new Error(`writing ${name}: ${message}`)));
      this.#written.add(name);
    }
  }

  /** Waits until compaction has removed the values and tombstones of what the first round deleted. */
  async age(): Promise<void> {
    await using clients = await this.site.connect();
    const { cluster } = clients;
    if (this.site.machines.length === 0) {
      // The last release's `serve` has no option for the retention.
      const subject = '$KV.troupe_dev.clusters._.dev';
      const stored = (await cluster.streams.getMessage(STORE, { last_by_subj: subject }))!;
      const record = stored.json<any>();
      record.object.spec.historyRetention.maxAgeMs = 30_000;
      await cluster
        .jetstream()
        .publish(subject, JSON.stringify(record), { expect: { lastSubjectSequence: stored.seq } });
    }
    const subjects_filter = '$KV.troupe_dev.*.default.gone-1';
    const subjects = async () =>
      (await cluster.streams.info(STORE, { subjects_filter })).state.subjects ?? {};
    expect(await subjects()).not.toEqual({});
    await eventually(async () => expect(await subjects()).toEqual({}), COMPACTED_MS);
    await this.round(['timers']);
  }
}

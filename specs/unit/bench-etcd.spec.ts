import { checkEtcdVersion } from '../../bench/versus/programs.ts';

test.each(['3.3.40', '3.4.16', '3.4.30', '3.5.12', 'of an unknown version'])(
  'the benchmarks refuse etcd %s',
  (version) => {
    expect(() => checkEtcdVersion(version)).toThrow(
      `etcd ${version} turns off kube-apiserver's consistent reads`,
    );
  },
);

test.each(['3.4.31', '3.5.13', '3.5.16', '3.6.0'])('the benchmarks accept etcd %s', (version) => {
  expect(() => checkEtcdVersion(version)).not.toThrow();
});

// How a process reads the OTEL_* variables.
import { tracingSettings } from '../../../daemon/tracing/settings.ts';

const endpoint = { OTEL_EXPORTER_OTLP_ENDPOINT: 'http://127.0.0.1:4318' };

test.each([
  [{}, undefined],
  [{ OTEL_EXPORTER_OTLP_ENDPOINT: ' ' }, undefined],
  [{ ...endpoint, OTEL_SDK_DISABLED: 'TRUE', OTEL_UNKNOWN: '1' }, undefined],
  [{ ...endpoint, OTEL_TRACES_EXPORTER: 'none' }, undefined],
  [endpoint, 'http/protobuf'],
  [{ OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: 'https://collector.example/v1/traces' }, 'http/protobuf'],
  [{ OTEL_TRACES_EXPORTER: 'otlp', OTEL_METRICS_EXPORTER: 'none' }, 'http/protobuf'],
  [{ OTEL_TRACES_EXPORTER: 'console' }, 'console'],
  [
    { ...endpoint, OTEL_EXPORTER_OTLP_PROTOCOL: 'grpc', OTEL_EXPORTER_OTLP_TRACES_PROTOCOL: 'http/json' },
    'http/json',
  ],
  [
    { ...endpoint, OTEL_TRACES_SAMPLER: 'parentbased_traceidratio', OTEL_TRACES_SAMPLER_ARG: '0.1' },
    'http/protobuf',
  ],
])('%j selects %s', (env, exporter) => {
  expect(tracingSettings({ PATH: '/bin', ...env })).toEqual({ exporter, warnings: [] });
});

test.each([
  [
    { OTEL_EXPORTER_OTLP_PROTOCOL: 'grpc' },
    'OTEL_EXPORTER_OTLP_PROTOCOL="grpc" is not supported: use http/protobuf, http/json',
  ],
  [
    { OTEL_TRACES_EXPORTER: 'zipkin' },
    'OTEL_TRACES_EXPORTER="zipkin" is not supported: use otlp, console, none',
  ],
  [
    { OTEL_EXPORTER_OTLP_ENDPOINT: 'user:secret@collector:4318' },
    'OTEL_EXPORTER_OTLP_ENDPOINT must be an http:// or https:// URL',
  ],
  [{ OTEL_EXPORTER_OTLP_ENDPOINT: '', OTEL_SERVICE_NAME: 'shop' }, 'OTEL_EXPORTER_OTLP_ENDPOINT is not set'],
  [{ OTEL_EXPORTER_OTLP_CERTIFICATE: 'ca.pem' }, 'OTEL_EXPORTER_OTLP_CERTIFICATE must be an absolute path'],
  [
    { OTEL_EXPORTER_OTLP_CLIENT_KEY: '/missing/key.pem' },
    'OTEL_EXPORTER_OTLP_CLIENT_KEY cannot be read: ENOENT',
  ],
  [
    { OTEL_TRACES_SAMPLER: 'traceidratio', OTEL_TRACES_SAMPLER_ARG: '10%' },
    'OTEL_TRACES_SAMPLER_ARG must be a number from 0 to 1',
  ],
  [{ OTEL_BSP_SCHEDULE_DELAY: '5s' }, 'OTEL_BSP_SCHEDULE_DELAY must be a whole number'],
])('%j turns tracing off with a warning', (env, reason) => {
  expect(tracingSettings({ ...endpoint, ...env })).toEqual({ warnings: [`tracing is off: ${reason}`] });
});

test('an unsupported variable causes a warning, and tracing stays on', () => {
  expect(
    tracingSettings({ ...endpoint, OTEL_METRICS_EXPORTER: 'otlp', OTEL_CONFIG_FILE: '/etc/otel.yaml' }),
  ).toEqual({
    exporter: 'http/protobuf',
    warnings: [
      'OTEL_METRICS_EXPORTER is not supported and has no effect: scrape /metrics with Prometheus',
      'OTEL_CONFIG_FILE is not supported and has no effect',
    ],
  });
});

import { afterEach, expect, it, vi } from 'vitest';
import { startOtlpReceiver } from '../../../test/support/otlp-receiver.ts';
import { runService } from './process.ts';

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

it('ends the last export before the forced exit, so that a slow but clean stop logs no alarm', async () => {
  const receiver = await startOtlpReceiver();
  receiver.status = null;
  vi.stubEnv('OTEL_EXPORTER_OTLP_TRACES_ENDPOINT', `${receiver.url}/v1/traces`);
  const on = vi.spyOn(process, 'on').mockReturnValue(process);
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const isReady = new Promise<void>((resolve) => {
    vi.spyOn(process.stdout, 'write').mockImplementation(() => {
      resolve();
      return true;
    });
  });
  void runService('node', { json: true, logLevel: 'info' }, async (_, tracer) => ({
    id: 'n1',
    address: 'n1:1',
    httpAddress: null,
    failed: new Promise<Error>(() => {}),
    stop: async (graceMs) => {
      await new Promise((resolve) => setTimeout(resolve, graceMs + 1_000));
      const span = tracer!.sample('', true)!;
      tracer!.record(span, { name: 'node get', kind: 'server', startedAt: 0, endedAt: 1, attributes: {} });
    },
  }));
  await isReady;
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  const exit = vi.spyOn(process, 'exit').mockReturnValue(undefined as never);
  const [, onSignal] = on.mock.calls.find(([name]) => name === 'SIGTERM')!;
  onSignal('SIGTERM');
  while (exit.mock.calls.length === 0) await vi.advanceTimersToNextTimerAsync();
  expect(stderr.mock.calls.map(([line]) => JSON.parse(String(line)))).toMatchObject([
    { event: 'tracing_started' },
    { event: 'trace_export_failed', level: 'info', reason: expect.stringContaining('within 400 ms') },
  ]);
});

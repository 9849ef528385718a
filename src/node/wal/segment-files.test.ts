import { expect, it, onTestFinished, vi } from 'vitest';
import { call, temporaryDirectory } from '../../../test/contract/callbacks.ts';
import { NodeDisk } from '../../disk/node-disk.ts';
import { segmentName } from './segment.ts';
import { SegmentFiles } from './segment-files.ts';

it('closes a deleted segment only after a read that began while it was the current one', async () => {
  const directory = temporaryDirectory();
  onTestFinished(directory.remove);
  const disk = new NodeDisk(directory.path);
  const first = disk.openSync(segmentName(1), true);
  vi.spyOn(disk, 'openSync').mockReturnValueOnce(first);
  const read = vi.spyOn(first, 'read').mockImplementation(() => {});
  const close = vi.spyOn(first, 'closeSync');
  const sizes = { segmentBytes: 4_096, preallocateBytes: 0 };
  const files = new SegmentFiles(disk, '.', new Uint8Array(8), [{ number: 1, baseLsn: 1, bytes: 0 }], sizes);
  onTestFinished(() => new Promise<void>((closed) => files.close(true, closed)));

  files.read(1, 0, 1, () => {});
  await call<void>((done) => files.roll(1, done));
  await call<void>((done) => files.dropBefore(2, 0, () => {}, done));
  expect(close).not.toHaveBeenCalled();
  const [, , finishRead] = read.mock.calls[0]!;
  finishRead(null, new Uint8Array(0));
  expect(close).toHaveBeenCalledOnce();
});

/** Finds the parts of a MessagePack value that would change if the value were edited as JSON and stored again. */

const TIMESTAMP_EXTENSION = -1;

/** One item of MessagePack. An array or map is an item whose `children` follow it. */
interface Item {
  readonly size: number;
  readonly children?: number;
  readonly isMap?: boolean;
  readonly isString?: boolean;
  readonly loss?: string | null;
}

function floatLoss(value: number): string | null {
  if (!Number.isFinite(value)) return 'NaN or Infinity';
  // JSON spells these as integers, which are then stored as such.
  return Math.abs(value) >= 2 ** 53 && Math.abs(value) < 2 ** 64 ? 'very large floats' : null;
}

function readItem(view: DataView, at: number): Item {
  const tag = view.getUint8(at);
  const lengthIn = (width: number) =>
    width === 1 ? view.getUint8(at + 1) : width === 2 ? view.getUint16(at + 1) : view.getUint32(at + 1);
  const sized = (width: number) => 1 + width + lengthIn(width);
  const extension = (typeAt: number) =>
    view.getInt8(typeAt) === TIMESTAMP_EXTENSION ? 'dates' : 'undefined or other extension types';
  if (tag < 0x80 || tag >= 0xe0) return { size: 1 };
  if (tag < 0x90) return { size: 1, children: 2 * (tag - 0x80), isMap: true };
  if (tag < 0xa0) return { size: 1, children: tag - 0x90 };
  if (tag < 0xc0) return { size: 1 + tag - 0xa0, isString: true };
  if (tag < 0xc4) return { size: 1 };
  if (tag < 0xc7) return { size: sized(2 ** (tag - 0xc4)), loss: 'bytes' };
  if (tag < 0xca) return { size: 1 + sized(2 ** (tag - 0xc7)), loss: extension(at + 1 + 2 ** (tag - 0xc7)) };
  if (tag === 0xca) return { size: 5, loss: floatLoss(view.getFloat32(at + 1)) };
  if (tag === 0xcb) return { size: 9, loss: floatLoss(view.getFloat64(at + 1)) };
  if (tag < 0xd4) return { size: 1 + 2 ** (tag % 4) };
  if (tag < 0xd9) return { size: 2 + 2 ** (tag - 0xd4), loss: extension(at + 1) };
  if (tag < 0xdc) return { size: sized(2 ** (tag - 0xd9)), isString: true };
  const [width, isMap] = [tag % 2 === 0 ? 2 : 4, tag >= 0xde];
  return { size: 1 + width, children: lengthIn(width) * (isMap ? 2 : 1), isMap };
}

/** Returns the kinds of data in valid MessagePack that JSON cannot express, such as `dates` or `bytes`. */
export function lossesAsJson(bytes: Uint8Array): string[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const losses = new Set<string>();
  const open = [{ left: 1, isMap: false }];
  for (let at = 0; open.length > 0; ) {
    const parent = open.at(-1)!;
    const { size, children = 0, isMap = false, isString, loss } = readItem(view, at);
    if (loss) losses.add(loss);
    if (parent.isMap && parent.left % 2 === 0 && !isString) losses.add('map keys that are not strings');
    if (--parent.left === 0) open.pop();
    if (children > 0) open.push({ left: children, isMap });
    at += size;
  }
  return [...losses];
}

/** Lets the user choose how much time the charts show. */
import { useStore } from '../state/store.ts';
import { Segmented } from '../ui/controls.tsx';
import { SPANS, span } from './canvas.ts';

/** The choice applies to all pages. */
export function SpanPicker() {
  return (
    <Segmented<string>
      label="Time shown"
      options={SPANS}
      value={useStore(span)}
      onChange={(value) => span.set(value)}
    />
  );
}

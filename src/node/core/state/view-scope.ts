/** The purposes for which a replica opens a view of the store, and what each means for the store's caps on views. */
import type { ViewScope } from '../../store/index.ts';
import { storeRange } from './layout.ts';

/** A view for a `page` is read at once and closed. The others can stay open for hours, so the store may revoke them. */
export type ViewPurpose = 'page' | 'readView' | 'scrub' | 'snapshot';

/** Returns the scope of a view of one copy of a partition; undefined for a view that is never revoked. */
export function viewScope(
  purpose: ViewPurpose,
  partition: number,
  generation: number,
): ViewScope | undefined {
  if (purpose === 'page') return undefined;
  return {
    range: storeRange(partition, generation),
    owner: purpose === 'readView' ? 'client' : 'maintenance',
  };
}

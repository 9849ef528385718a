/** Formats the lists in the messages of health problems. */

const LISTED_MAX = 8;

/** Joins the first few items with commas, and counts the rest. */
export function listText(items: readonly (string | number)[]): string {
  const listed = items.slice(0, LISTED_MAX).join(', ');
  return items.length > LISTED_MAX ? `${listed} and ${items.length - LISTED_MAX} more` : listed;
}

/** Names partitions by number: `partition 3`, or `partitions 3, 7`. */
export function partitionsText(partitions: readonly number[]): string {
  return `${partitions.length === 1 ? 'partition' : 'partitions'} ${listText(partitions)}`;
}

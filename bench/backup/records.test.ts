/** The records of the backup study, and the check that it makes of a restored cluster. */
import { brotliCompressSync, constants } from 'node:zlib';
import { expect, it } from 'vitest';
import { changeRecords, checkRecords, createOrder, loadRecords, type Order } from './records.ts';

const DATA_SET = { records: 300, valueBytes: 200 };

async function loadStore() {
  const orders = new Map<string, Order>();
  const store = {
    put: async (key: string, value: Order) => void orders.set(key, value),
    async *scan() {
      for (const [key, value] of orders) yield { key, value };
    },
  };
  await loadRecords(store, DATA_SET, 0);
  return { orders, store };
}

it('generates records of the requested size that compress to about half', () => {
  const text = Array.from({ length: 200 }, (_, id) => JSON.stringify(createOrder(id, 0, 2_048))).join('');
  const compressed = brotliCompressSync(text, { params: { [constants.BROTLI_PARAM_QUALITY]: 1 } });
  expect(Math.abs(text.length / 200 / 2_048 - 1)).toBeLessThan(0.03);
  expect(compressed.length / text.length).toBeCloseTo(0.5, 1);
});

it('changes one record in a hundred, and rejects a store that lacks the changes', async () => {
  const { orders, store } = await loadStore();
  await expect(checkRecords(store, DATA_SET)).rejects.toThrow('wrong value');
  await changeRecords(store, DATA_SET);
  expect([...orders.values()].filter(({ revision }) => revision > 0)).toHaveLength(3);
  await checkRecords(store, DATA_SET);
});

it('rejects a store that lacks a record', async () => {
  const { orders, store } = await loadStore();
  await changeRecords(store, DATA_SET);
  orders.delete([...orders.keys()][7]!);
  await expect(checkRecords(store, DATA_SET)).rejects.toThrow('299 keys instead of 300');
});

/** Tells administrators on every page that the cluster takes no writes because of its role. */
import { requestJson } from '../api/http.ts';
import type { StatusResponse } from '../api/types.ts';
import { healthOf, live } from '../state/live.ts';
import { useLoad } from '../state/loading.ts';
import { useStore } from '../state/store.ts';
import { Notice } from '../ui/panels.tsx';

function reasonOf({ role, primary }: NonNullable<StatusResponse['links']>): string {
  if (role === 'promoting') return 'It takes writes once its promotion is complete.';
  if (role === 'switching') return `It is switching over to ${primary}.`;
  return `It is ${role === 'standby' ? 'a standby' : 'no longer the primary'}. Write to the primary, ${primary}.`;
}

/** The notice, or nothing if the cluster takes writes. */
export function ReadOnlyNotice() {
  const state = useStore(live);
  const isLive = state.frame !== null;
  // The status queries every node, so it is not polled. A router that has just started knows no earlier change.
  const change = state.events.findLast(({ kind }) => kind === 'role_changed' || kind === 'router_joined');
  const { data: links } = useLoad(
    async (signal) => (isLive ? (await requestJson<StatusResponse>('/status', { signal })).links : null),
    [isLive, change?.id, healthOf(state)],
  );
  if (!links?.primary) return null;
  return (
    <Notice tone="warning">
      <strong>This cluster is read-only.</strong> {reasonOf(links)}
    </Notice>
  );
}

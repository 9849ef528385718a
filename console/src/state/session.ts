/**
 * Signs the user in and out, and remembers the tokens for as long as the tab is open.
 * INVARIANT: a password is exchanged for a token and never stored.
 * INVARIANT: signing out revokes only a token that the console has obtained itself. A pasted one may be in use elsewhere.
 */
import { ApiError, hasCode, request, requestJson, serverNow, setCredential } from '../api/http.ts';
import { ALL_GRANTS, type Grant } from './rights.ts';
import { clearUserStores, Store } from './store.ts';

/** The response of `/v1/info`. */
export interface Info {
  readonly version: string;
  readonly secure: boolean;
  readonly playground: boolean;
}

/** A session in which pages can be shown. `user` is null in an open cluster. */
export interface ActiveSession {
  readonly phase: 'active';
  readonly info: Info;
  readonly user: string | null;
  readonly grants: readonly Grant[];
}

export type Session =
  | { readonly phase: 'starting' }
  | { readonly phase: 'failed'; readonly error: Error }
  | { readonly phase: 'login'; readonly info: Info; readonly notice: string | null }
  | ActiveSession;

interface SavedToken {
  readonly token: string;
  /** Whether the console has obtained the token itself. */
  readonly isOwn: boolean;
}

const TOKEN = 'ringkeep.token';
const UP_TOKEN = 'ringkeep.upToken';
const ENDED = 'Your session has expired or was revoked. Sign in again.';
const OUTDATED_LINK =
  'This link is no longer valid, because each signs in once. The file “console-link” in the data directory of “ringkeep up” has the next one.';
/** `setTimeout` fires at once if it gets a longer delay. */
const TIMER_MS_MAX = 2 ** 31 - 1;

export const session = new Store<Session>({ phase: 'starting' });
/** The token in the link that `ringkeep up` prints. The playground needs it. */
export const upToken = new Store(sessionStorage.getItem(UP_TOKEN));

let hasNewLink = false;
let latestStart = 0;
let expiryTimer: ReturnType<typeof setTimeout> | undefined;

function savedToken(): SavedToken | null {
  return JSON.parse(sessionStorage.getItem(TOKEN) ?? 'null');
}

function showLogin(info: Info, notice: string | null): void {
  clearTimeout(expiryTimer);
  sessionStorage.removeItem(TOKEN);
  // The link's token would still control the playground.
  sessionStorage.removeItem(UP_TOKEN);
  upToken.set(null);
  setCredential(null);
  session.set({ phase: 'login', info, notice });
}

async function signIn(info: Info, saved: SavedToken): Promise<void> {
  const { token } = saved;
  const identity = await requestJson<{ user: string; expiresAt: number | null; grants?: Grant[] }>(
    '/whoami',
    {
      headers: { authorization: `Bearer ${token}` },
    },
  );
  const { user, expiresAt, grants = ALL_GRANTS } = identity;
  const end = () => showLogin(info, ENDED);
  sessionStorage.setItem(TOKEN, JSON.stringify(saved));
  setCredential({ token, onRefused: end });
  clearTimeout(expiryTimer);
  const leftMs = (expiresAt ?? Infinity) - serverNow();
  if (leftMs < TIMER_MS_MAX) expiryTimer = setTimeout(end, leftMs);
  // Only now can no request of the previous session still fill them.
  clearUserStores();
  session.set({ phase: 'active', info, user, grants });
}

/** Returns the header with which the playground's operations are called. */
export function upTokenHeader(): Record<string, string> {
  return { 'ringkeep-up-token': encodeURIComponent(upToken.value ?? '') };
}

/** Exchanges the link's token for one of the administrator. Returns null if the link is outdated. */
async function tokenOfLink(): Promise<SavedToken | null> {
  try {
    const options = { method: 'POST', headers: upTokenHeader() };
    return { token: (await requestJson<{ token: string }>('/playground/login', options)).token, isOwn: true };
  } catch (error) {
    if (error instanceof ApiError && [401, 403, 404].includes(error.status)) return null;
    throw error;
  }
}

async function resume(info: Info): Promise<void> {
  if (!info.secure) return session.set({ phase: 'active', info, user: null, grants: ALL_GRANTS });
  const notice = hasNewLink ? OUTDATED_LINK : null;
  const saved = (hasNewLink ? await tokenOfLink() : null) ?? savedToken();
  hasNewLink = false;
  if (saved === null) return showLogin(info, notice);
  // If the cluster fails right now, another start can still use this token.
  sessionStorage.setItem(TOKEN, JSON.stringify(saved));
  await signIn(info, saved).catch((error) => {
    if (!hasCode(error, 'UNAUTHENTICATED') && !hasCode(error, 'PERMISSION_DENIED')) throw error;
    showLogin(info, notice ?? ENDED);
  });
}

/** Finds out whether the cluster needs a login, and continues the session of this tab if there is one. */
export async function startSession(): Promise<void> {
  const start = ++latestStart;
  setCredential(null);
  session.set({ phase: 'starting' });
  try {
    const info = await requestJson<Info>('/info');
    if (start === latestStart) await resume(info);
  } catch (error) {
    if (start === latestStart) session.set({ phase: 'failed', error: error as Error });
  }
}

/** Takes the token of a link of `ringkeep up`. In a secure cluster, it signs the administrator in. */
export function acceptLinkToken(token: string): void {
  sessionStorage.setItem(UP_TOKEN, token);
  upToken.set(token);
  hasNewLink = true;
  if (latestStart > 0) startSession();
}

/** @throws ApiError */
export async function signInWithPassword(info: Info, username: string, password: string): Promise<void> {
  const options = { method: 'POST', json: { username, password } };
  const { token } = await requestJson<{ token: string }>('/login', options);
  await signIn(info, { token, isOwn: true });
}

/** @throws Error */
export async function signInWithToken(info: Info, token: string): Promise<void> {
  // A header cannot hold other characters.
  if (!/^[!-~]+$/.test(token)) throw new Error('a token has only ASCII characters and no spaces');
  await signIn(info, { token, isOwn: false });
}

/** Forgets both tokens. It succeeds even if the cluster cannot be reached, and then says so. */
export async function signOut(info: Info): Promise<void> {
  let notice: string | null = null;
  if (savedToken()?.isOwn)
    await request('/logout', { method: 'POST' }).catch((error) => {
      if (!hasCode(error, 'UNAUTHENTICATED'))
        notice = 'You are signed out here, but the cluster could not revoke the token of your session.';
    });
  showLogin(info, notice);
}

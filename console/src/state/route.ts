/**
 * Maps the URL's fragment, such as `#/keys?prefix=user:`, to a page and its parameters.
 * INVARIANT: the token in a link of `ringkeep up` is removed from the address bar and the history entry at once.
 */
import { Store } from './store.ts';

export interface Route {
  /** The page's name. Empty for the user's start page. */
  readonly page: string;
  readonly query: URLSearchParams;
}

type Parameters = Readonly<Record<string, string | number | null>>;

export const route = new Store<Route>({ page: '', query: new URLSearchParams() });

/** Returns the link to a page. Parameters that are null or empty are omitted. */
export function linkTo(page: string, parameters: Parameters = {}): string {
  const given = Object.entries(parameters).filter(([, value]) => value !== null && value !== '');
  const query = new URLSearchParams(given.map(([name, value]) => [name, `${value}`]));
  return `#/${page}${given.length > 0 ? `?${query}` : ''}`;
}

/** Keeps `route` current. `onToken` gets the token of a link of the form `#token=…`. */
export function followLocation(onToken: (token: string) => void): void {
  const read = (): void => {
    const token = new URLSearchParams(location.hash.slice(1)).get('token');
    if (token !== null) {
      history.replaceState(null, '', linkTo(route.value.page));
      onToken(token);
    }
    const [, page = '', query = ''] = /^#\/([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
    route.set({ page, query: new URLSearchParams(query) });
  };
  addEventListener('hashchange', read);
  read();
}

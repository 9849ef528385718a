/** The frame around the pages: the navigation, the cluster's health, and the user's menu. */
import type { ComponentType } from 'preact';
import { useEffect, useErrorBoundary, useRef } from 'preact/hooks';
import { ClusterPage } from './pages/cluster/page.tsx';
import { HotPage } from './pages/hot/page.tsx';
import { KeysPage } from './pages/keys/page.tsx';
import { Login, StartFailure } from './pages/login.tsx';
import { OverviewPage } from './pages/overview/page.tsx';
import { PlaygroundPage } from './pages/playground/page.tsx';
import { QueuesPage } from './pages/queues/page.tsx';
import { ReadOnlyNotice } from './pages/read-only-notice.tsx';
import { followCluster, healthOf, live } from './state/live.ts';
import { isAdministrator, seesQueues } from './state/rights.ts';
import { linkTo, route } from './state/route.ts';
import { type ActiveSession, session, signOut } from './state/session.ts';
import { useStore } from './state/store.ts';
import { theme, toggleTheme } from './state/theme.ts';
import { asSentence } from './text/format.ts';
import { Brand } from './ui/brand.tsx';
import { Button } from './ui/controls.tsx';
import { HEALTH_LOOKS } from './ui/health.tsx';
import { Icon, type IconName } from './ui/icon.tsx';
import { Badge, Notice, PageHeader, Pending } from './ui/panels.tsx';
import { Toasts } from './ui/toast.tsx';

interface Page {
  readonly name: string;
  readonly title: string;
  readonly icon: IconName;
  readonly Content: ComponentType<ActiveSession>;
}

const PAGES: readonly Page[] = [
  { name: 'overview', title: 'Overview', icon: 'overview', Content: OverviewPage },
  { name: 'cluster', title: 'Cluster', icon: 'cluster', Content: ClusterPage },
  { name: 'hot', title: 'Hot spots', icon: 'flame', Content: HotPage },
  { name: 'keys', title: 'Keys', icon: 'key', Content: KeysPage },
  { name: 'queues', title: 'Queues', icon: 'inbox', Content: QueuesPage },
  { name: 'playground', title: 'Playground', icon: 'flask', Content: PlaygroundPage },
];

function pagesFor({ grants, info }: ActiveSession): Page[] {
  return PAGES.filter(({ name }) => {
    if (name === 'queues') return seesQueues(grants);
    return name === 'keys' || (isAdministrator(grants) && (name !== 'playground' || info.playground));
  });
}

/** Follows the cluster for as long as it is shown. Screen readers announce each change of health. */
function HealthBadge() {
  useEffect(followCluster, []);
  const { tone, title } = HEALTH_LOOKS[healthOf(useStore(live))];
  return (
    <p class="health-badge" role="status">
      <span class="hidden-visually">Cluster: </span>
      <Badge tone={tone}>{title}</Badge>
    </p>
  );
}

function ConnectionNotice() {
  const { error } = useStore(live);
  return (
    error && (
      <Notice tone="bad">
        <strong>Live figures have stopped.</strong> {asSentence(error.message)} The console keeps trying.
      </Notice>
    )
  );
}

function Sidebar({ active, current }: { active: ActiveSession; current: Page | undefined }) {
  const { user, info, grants } = active;
  const other = useStore(theme) === 'dark' ? 'light' : 'dark';
  return (
    <header class="sidebar">
      <button type="button" class="button primary skip" onClick={() => document.querySelector('h1')?.focus()}>
        Skip to the page
      </button>
      <Brand />
      {isAdministrator(grants) && <HealthBadge />}
      <nav aria-label="Pages">
        {pagesFor(active).map((page) => (
          <a key={page.name} href={linkTo(page.name)} aria-current={page === current ? 'page' : undefined}>
            <Icon name={page.icon} />
            {page.title}
          </a>
        ))}
      </nav>
      <div class="account">
        <p>
          <strong title={user ?? undefined}>{user ?? 'Open cluster'}</strong>
          <small>Version {info.version}</small>
        </p>
        <Button
          kind="quiet"
          icon={other === 'dark' ? 'moon' : 'sun'}
          label={`Switch to the ${other} theme`}
          onClick={toggleTheme}
        />
        {user !== null && (
          <Button kind="quiet" icon="signOut" label="Sign out" onClick={() => signOut(info)} />
        )}
      </div>
    </header>
  );
}

/** A bug in one page leaves the navigation working. */
function PageContent({ page, active }: { page: Page | undefined; active: ActiveSession }) {
  const [bug] = useErrorBoundary(reportError);
  if (bug) return <PageHeader title="This page has failed" summary={`Reload it to try again. ${bug}`} />;
  if (page === undefined)
    return (
      <PageHeader title="No such page" summary="This page does not exist here, or you may not see it." />
    );
  return <page.Content {...active} />;
}

function Shell({ active }: { active: ActiveSession }) {
  const name = useStore(route).page;
  const pages = pagesFor(active);
  const page = name === '' ? pages[0] : pages.find((one) => one.name === name);
  const main = useRef<HTMLElement>(null);
  useEffect(() => {
    document.title = `${page?.title ?? 'No such page'} · Ringkeep`;
    // A page may have put the focus on a part of itself.
    if (main.current!.contains(document.activeElement)) return;
    scrollTo(0, 0);
    main.current!.querySelector('h1')?.focus({ preventScroll: true });
  }, [page]);
  return (
    <div class="shell">
      <Sidebar active={active} current={page} />
      <main ref={main}>
        <ConnectionNotice />
        {isAdministrator(active.grants) && <ReadOnlyNotice />}
        <PageContent key={page?.name} page={page} active={active} />
        <Toasts />
      </main>
    </div>
  );
}

/** Shows the login or the pages, depending on the session. */
export function App() {
  const current = useStore(session);
  if (current.phase === 'active') return <Shell active={current} />;
  if (current.phase === 'login') return <Login info={current.info} notice={current.notice} />;
  if (current.phase === 'failed') return <StartFailure error={current.error} />;
  return (
    <main class="entrance">
      <Pending error={null} />
    </main>
  );
}

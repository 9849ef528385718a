/** The building blocks of pages: headings, cards, badges, notices, and the states of missing data. */
import type { ComponentChildren } from 'preact';
import { useId } from 'preact/hooks';
import { ApiError } from '../api/http.ts';
import { asSentence } from '../text/format.ts';
import { Icon, type IconName } from './icon.tsx';

/** How good something is. Each tone has a color and an icon. */
export type Tone = 'good' | 'warning' | 'bad' | 'neutral';

interface Parent {
  readonly children?: ComponentChildren;
}

/** A page's title, with its controls as children. The title gets the focus after a navigation. */
export function PageHeader({ title, summary, children }: Parent & { title: string; summary: string }) {
  return (
    <header class="page-header">
      <div>
        <h1 tabIndex={-1}>{title}</h1>
        <p>{summary}</p>
      </div>
      {children && <div class="row">{children}</div>}
    </header>
  );
}

interface CardProps extends Parent {
  readonly title: string;
  readonly note?: string;
  readonly actions?: ComponentChildren;
  readonly class?: string;
}

/** A titled section of a page. */
export function Card({ title, note, actions, children, class: name = '' }: CardProps) {
  const id = useId();
  return (
    <section class={`card ${name}`} aria-labelledby={id}>
      <header>
        <div>
          <h2 id={id}>{title}</h2>
          {note && <p>{note}</p>}
        </div>
        {actions && <div class="row">{actions}</div>}
      </header>
      {children}
    </section>
  );
}

/** A short state, such as `up`. */
export function Badge({ tone = 'neutral', children }: Parent & { tone?: Tone }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

/** A message in a box. With `isAlert`, screen readers announce it when it appears. */
export function Notice({ tone, isAlert, children }: Parent & { tone: Tone; isAlert?: boolean }) {
  return (
    <div class={`notice ${tone}`} role={isAlert ? 'alert' : undefined}>
      <Icon name={tone} />
      <div>{children}</div>
    </div>
  );
}

/** Says why something that the user asked for has failed. With `isWrite`, it warns if the outcome is unknown. */
export function ErrorNotice({ error, isWrite }: { error: Error | null; isWrite?: boolean }) {
  if (error === null) return null;
  const isUncertain = isWrite && error instanceof ApiError && error.outcome !== 'not_applied';
  return (
    <Notice tone="bad" isAlert>
      {asSentence(error.message)}
      {isUncertain && ' The change may have taken effect all the same.'}
    </Notice>
  );
}

/** Fills the place of data that does not exist. */
export function Empty({ icon, title, children }: Parent & { icon: IconName; title: string }) {
  return (
    <div class="empty">
      <Icon name={icon} />
      <strong>{title}</strong>
      {children && <div>{children}</div>}
    </div>
  );
}

/** Fills the place of data that is still loading, or that could not be loaded. */
export function Pending({ error, children }: Parent & { error: Error | null }) {
  if (error !== null)
    return (
      <Empty icon="warning" title="Could not load this">
        <p>{asSentence(error.message)}</p>
        {children}
      </Empty>
    );
  return (
    <div class="empty">
      <span class="spinner" />
      Loading…
    </div>
  );
}

/** A list of labelled values. */
export function Facts({ facts }: { facts: Readonly<Record<string, ComponentChildren>> }) {
  return (
    <dl class="facts">
      {Object.entries(facts).map(([label, value]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

/** An area that scrolls, also by keyboard. */
export function Scroller({ label, class: name = '', children }: Parent & { label: string; class?: string }) {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex lint/a11y/useSemanticElements: only a focused area scrolls by keyboard
    <div class={`scroller ${name}`} role="group" aria-label={label} tabIndex={0}>
      {children}
    </div>
  );
}

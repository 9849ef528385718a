/** Confirms the user's actions in a short message, which screen readers announce too. */
import { useEffect } from 'preact/hooks';
import { createUserStore, useStore } from '../state/store.ts';
import { Icon } from './icon.tsx';

const SHOWN_MS = 5_000;
const message = createUserStore<{ readonly text: string } | null>(null);

/** Shows a confirmation for a few seconds. */
export function showToast(text: string): void {
  message.set({ text });
}

/** The place of the confirmations. It is always there, because only changes of a live region are announced. */
export function Toasts() {
  const shown = useStore(message);
  useEffect(() => {
    const timer = setTimeout(() => message.set(null), SHOWN_MS);
    return () => clearTimeout(timer);
  }, [shown]);
  return (
    <div class="toasts" role="status">
      {shown && (
        <p>
          <Icon name="good" />
          {shown.text}
        </p>
      )}
    </div>
  );
}

/** Shows a modal dialog. The browser keeps the focus inside it, and closes it on Escape unless it is busy. */
import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef } from 'preact/hooks';
import { Button, Form } from './controls.tsx';

interface DialogProps {
  readonly title: string;
  readonly isWide?: boolean;
  /** While a request runs, the dialog stays open, because closing would hide the result and cancel nothing. */
  readonly isBusy: boolean;
  readonly children: ComponentChildren;
  /** The buttons that follow Cancel. */
  readonly actions: ComponentChildren;
  readonly onSubmit: () => void;
  readonly onClose: () => void;
}

/** A dialog with a form, open while it is mounted. Afterwards the focus returns to where it was. */
export function Dialog({ title, isWide, isBusy, children, actions, onSubmit, onClose }: DialogProps) {
  const element = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement;
    element.current!.showModal();
    // The rest of the page is inert until the dialog is removed, and the opener may be removed along with it.
    return () => queueMicrotask(() => (opener.isConnected ? opener : document.querySelector('h1'))?.focus());
  }, []);
  // A page cannot always prevent the browser from closing a dialog, but it can open it again.
  const onClosed = () => (isBusy ? element.current!.showModal() : onClose());
  return (
    <dialog
      ref={element}
      class={isWide ? 'wide' : undefined}
      aria-labelledby={id}
      onCancel={(event) => isBusy && event.preventDefault()}
      onClose={onClosed}
    >
      <Form class="stack" onSubmit={onSubmit}>
        <h2 id={id}>{title}</h2>
        {children}
        <div class="row end">
          <Button isDisabled={isBusy} onClick={onClose}>
            Cancel
          </Button>
          {actions}
        </div>
      </Form>
    </dialog>
  );
}

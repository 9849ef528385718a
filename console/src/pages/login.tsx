/** The screens before a session: the login form of a secure cluster, and a start that has failed. */
import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { useAction } from '../state/loading.ts';
import { type Info, signInWithPassword, signInWithToken, startSession } from '../state/session.ts';
import { Brand } from '../ui/brand.tsx';
import { Button, Form, Segmented, TextField } from '../ui/controls.tsx';
import { ErrorNotice, Notice } from '../ui/panels.tsx';

function Entrance({ title, children }: { title: string; children: ComponentChildren }) {
  const main = useRef<HTMLElement>(null);
  useEffect(() => {
    document.title = `${title} · Ringkeep`;
    main.current!.querySelector<HTMLElement>('.field input, button')?.focus();
  }, [title]);
  return (
    <main class="entrance" ref={main}>
      <Brand />
      <div class="card stack">
        <h1>{title}</h1>
        {children}
      </div>
    </main>
  );
}

/** Asks for a password or a token. `notice` says why the previous session has ended. */
export function Login({ info, notice }: { info: Info; notice: string | null }) {
  const [method, setMethod] = useState<'password' | 'token'>('password');
  const [username, setUsername] = useState('');
  const [password, setPassword] = useState('');
  const [token, setToken] = useState('');
  const { run, isBusy, error } = useAction();
  const submit = () =>
    run(() =>
      method === 'token' ? signInWithToken(info, token.trim()) : signInWithPassword(info, username, password),
    );
  return (
    <Entrance title="Sign in">
      {notice && (
        <Notice tone="warning" isAlert>
          {notice}
        </Notice>
      )}
      <Segmented
        label="Sign in with"
        options={{ password: 'With a password', token: 'With a token' }}
        value={method}
        onChange={setMethod}
      />
      <Form class="stack" onSubmit={submit}>
        {method === 'password' ? (
          <>
            <TextField
              label="User"
              value={username}
              onInput={setUsername}
              autocomplete="username"
              isRequired
            />
            <TextField
              label="Password"
              value={password}
              onInput={setPassword}
              autocomplete="current-password"
              isSecret
              isRequired
            />
          </>
        ) : (
          <TextField label="Token" value={token} onInput={setToken} isSecret isRequired />
        )}
        <ErrorNotice error={error} />
        <Button kind="primary" isBusy={isBusy}>
          Sign in
        </Button>
      </Form>
      <p class="muted">
        {info.playground ? 'The link that ' : 'An administrator gets a token from '}
        <code>{info.playground ? 'ringkeep up' : 'ringkeep token create'}</code>
        {info.playground ? ' printed signs you in as the administrator.' : '.'}
      </p>
    </Entrance>
  );
}

/** Says why the console could not start. */
export function StartFailure({ error }: { error: Error }) {
  return (
    <Entrance title="No connection">
      <ErrorNotice error={error} />
      <Button kind="primary" icon="refresh" onClick={startSession}>
        Try again
      </Button>
    </Entrance>
  );
}

/** The pages around a login. They are plain forms, and run no script. */
import type { ServerResponse } from 'node:http';
import { escapeForTerminal } from '../../lib/text/index.ts';
import type { Identity } from '../people/policies.ts';

/** Trusted markup. The `html` template escapes all other values. */
interface Html {
  readonly markup: string;
}

export interface Page {
  readonly title: string;
  readonly content: Html;
}

const markupOf = (value: string | Html | false): string => {
  if (typeof value !== 'string') return value === false ? '' : value.markup;
  return escapeForTerminal(value).replaceAll(/[&<>"']/g, (one) => `&#${one.charCodeAt(0)};`);
};

const html = (parts: TemplateStringsArray, ...values: readonly (string | Html | false)[]): Html => ({
  markup: parts.map((part, index) => part + markupOf(values[index] ?? false)).join(''),
});

const contentPolicy =
  "default-src 'none'; style-src 'self'; img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

export const sendPage = (response: ServerResponse, status: number, { title, content }: Page): void => {
  const page = html`<!doctype html>
    <html lang="en">
      <head>
        <meta charset="utf-8" />
        <title>${title} · Futurestore</title>
        <meta name="viewport" content="width=device-width, initial-scale=1" />
        <link rel="icon" href="/page/icon.svg" type="image/svg+xml" />
        <link rel="stylesheet" href="/page/style/scale.css" />
        <link rel="stylesheet" href="/page/style/parts.css" />
        <link rel="stylesheet" href="/page/style/header.css" />
      </head>
      <body>
        <header class="masthead"><span class="brand">Futurestore</span></header>
        <main class="refused">
          <h1>${title}</h1>
          ${content}
        </main>
      </body>
    </html>`;
  response.writeHead(status, {
    'Content-Type': 'text/html; charset=utf-8',
    'Content-Security-Policy': contentPolicy,
    // With no-referrer, a browser does not name the origin of a form.
    'Referrer-Policy': 'same-origin',
  });
  response.end(page.markup);
};

const alert = (problem: string | undefined): Html | false =>
  problem !== undefined && html`<p role="alert">${problem}</p>`;

export interface LoginChoices {
  readonly hasOidc: boolean;
  readonly hasLdap: boolean;
  readonly next: string;
  readonly problem?: string;
  readonly hasLoggedOut?: boolean;
  /** Single sign-on must not just return the account that the provider remembers. */
  readonly wantsOtherAccount?: boolean;
}

/** The query parameter of `/login` and `/login/oidc` for `wantsOtherAccount`. */
export const otherAccountParameter = 'other_account';

const singleSignOnLinks = ({ next, hasLoggedOut, wantsOtherAccount }: LoginChoices): Html => {
  const usual = `/login/oidc?next=${encodeURIComponent(next)}`;
  const other = `${usual}&${otherAccountParameter}`;
  if (hasLoggedOut !== true)
    return html`<p>
      <a href="${wantsOtherAccount === true ? other : usual}">Log in with single sign-on</a>
    </p>`;
  return html`<p>
      Your session at the identity provider remains, so anyone who uses this browser can log in as you. On a
      shared computer, end that session too.
    </p>
    <p><a href="${usual}">Log in with single sign-on</a></p>
    <p><a href="${other}">Use another account</a></p>`;
};

export const loginPage = (choices: LoginChoices): Page => ({ title: 'Log in', content: loginForms(choices) });

const loginForms = (choices: LoginChoices): Html => {
  const { hasOidc, hasLdap, next, problem, hasLoggedOut } = choices;
  return html`${alert(problem)} ${hasLoggedOut === true && html`<p>Your session has ended.</p>`}
  ${hasOidc && singleSignOnLinks(choices)}
  ${
    hasLdap &&
    html`<form method="post" action="/login/ldap">
      <input type="hidden" name="next" value="${next}" />
      <label>User name <input name="name" autocomplete="username" autocapitalize="none" required /></label>
      <label
        >Password <input name="password" type="password" autocomplete="current-password" required
      /></label>
      <button class="main">Log in</button>
    </form>`
  }
  ${
    !hasOidc &&
    !hasLdap &&
    html`<p>
      Ask an administrator for a login link. The command <code>futurestore console link</code> creates one.
    </p>`
  }`;
};

/** Only submitting the form consumes the link, because mail and chat services prefetch links. */
export const linkPage = (secret: string): Page => ({
  title: 'Log in with this link',
  content: html`<p>The link works once.</p>
    <form method="post" action="/login/link">
      <input type="hidden" name="secret" value="${secret}" />
      <button class="main">Log in</button>
    </form>`,
});

export const sessionPage = ({ name, roles }: Identity, next: string, problem?: string): Page => ({
  title: 'Your session',
  content: html`<p>You are logged in as <bdi>${name}</bdi>. Your roles: ${roles.join(', ')}.</p>
    ${problem === undefined ? html`<p><a href="${next}">Open the console</a></p>` : alert(problem)}
    <form method="post" action="/logout"><button>Log out</button></form>`,
});

export const commandPage = ({ name }: Identity, id: string, problem?: string): Page => ({
  title: 'Log in on the command line',
  content: html`<p>
      The command will act as <bdi>${name}</bdi>. Continue only if you ran
      <code>futurestore login</code> yourself. Never enter a code that somebody has sent you.
    </p>
    ${alert(problem)}
    <form method="post" action="/login/command">
      <input type="hidden" name="id" value="${id}" />
      <label>The code in your terminal <input name="code" autocomplete="off" required /></label>
      <button class="main">Log the command in</button>
    </form>`,
});

export const messagePage = (title: string, text: string, link: string, label: string): Page => ({
  title,
  content: html`<p>${text}</p>
    <p><a href="${link}">${label}</a></p>`,
});

/** A field for a string. It acts like an `input`, which is not used because it turns pasted line breaks into spaces. */
import type { JSX, TextareaHTMLAttributes } from 'preact';

const rowsMax = 12;

/** Enter submits a single line. It adds a line with Shift, or if there are several already. */
const submitOnEnter = (event: KeyboardEvent & { readonly currentTarget: HTMLTextAreaElement }): void => {
  const { form, value } = event.currentTarget;
  if (event.key !== 'Enter' || event.shiftKey || event.isComposing || value.includes('\n')) return;
  event.preventDefault();
  form?.querySelector<HTMLElement>('button:not([type=button])')?.click();
};

export function TextBox(props: TextareaHTMLAttributes & { readonly value: string }): JSX.Element {
  const rows = Math.min(props.value.split('\n').length, rowsMax);
  return <textarea {...props} rows={rows} onKeyDown={submitOnEnter} />;
}

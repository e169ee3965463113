// The dialog that confirms an action, and the message that explains a failure.

import { html, render } from './vendor.js';
import { sentence } from './format.js';

/**
 * Asks the user to confirm an action.
 * @param {{title: string, text: string, action: string, isDangerous?: boolean}} question
 * @returns {Promise<boolean>} true if the user agreed
 */
export function ask({ title, text, action, isDangerous }) {
  return new Promise(resolve => {
    const dialog = document.createElement('dialog');
    dialog.setAttribute('aria-labelledby', 'question');
    document.body.append(dialog);
    dialog.addEventListener('close', () => {
      dialog.remove();
      resolve(dialog.returnValue === 'yes');
    });
    render(
      html`
      <form method="dialog">
        <h2 id="question">${title}</h2>
        <p>${text}</p>
        <p class="buttons">
          <button value="no">Cancel</button>
          ${' '}<button class=${isDangerous ? 'danger' : 'main'} value="yes">${action}</button>
        </p>
      </form>`,
      dialog,
    );
    dialog.showModal();
  });
}

/** Cancels the open question, because its screen or its access token is gone. */
export const cancelQuestion = () => document.querySelector('dialog')?.close('no');

/** Says why something failed. */
export const Failure = ({ error }) => (error ? html`<p class="failure" role="alert">${explain(error)}</p>` : null);

export function explain(error) {
  if (error.type === 'broken') return sentence(error.message);
  if (error.status === 403) return sentence(`This is not allowed: ${error.message}`);
  if (error.type === 'not-known') return sentence(`This is not available now: ${error.message}`);
  if (error.type === 'outcome-unknown') return sentence(`It is not known whether this was done: ${error.message}`);
  return sentence(`This was not done: ${error.message}`);
}

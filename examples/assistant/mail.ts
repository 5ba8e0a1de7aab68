// The assistant's tool. It posts to MAIL_URL, or prints the key if that is not set.

export interface Mail {
  readonly to: string;
  readonly body: string;
}

/** After a crash it is called again with the same key, by which the provider recognises a repeat. */
export async function sendMail(mail: Mail, key: string, signal: AbortSignal): Promise<void> {
  const url = process.env.MAIL_URL;
  if (!url) return console.log('mail', key);
  const headers = { 'Idempotency-Key': key };
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(mail), signal });
  if (!response.ok) throw new Error(`the mail provider answered ${response.status}`);
}

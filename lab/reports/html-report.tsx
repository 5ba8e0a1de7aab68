// Renders a lab report as one HTML file, which has no scripts and loads nothing.
import type { VNode } from 'preact';
import { render } from 'preact-render-to-string';
import { THEME_CSS } from '../../dashboard/theme.ts';

export function htmlPage(title: string, body: VNode, css: string): string {
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
${render(<title>{`${title} - Troupe`}</title>)}
<style>${THEME_CSS}${css}main { max-width: 1200px; margin: auto; padding: 28px 16px; }</style>
</head>
<body>${render(body)}</body>
</html>
`;
}

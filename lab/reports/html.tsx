// A report as one HTML page, which has no scripts and loads nothing.
import type { VNode } from 'preact';
import { render } from 'preact-render-to-string';
import { THEME_CSS } from '../../dashboard/theme.ts';
import type { Drawing, Figure, Notes, Problem } from './model.ts';
import { acceptanceText, acceptedText } from './text.ts';
import { type JudgedReport, VERDICTS } from './verdict.ts';

const CSS = 'main { max-width: 1200px; margin: auto; padding: 28px 16px; }';

export async function htmlPage(report: JudgedReport): Promise<string> {
  const { verdict, title, summary, findings, gaps, accepted, warnings, notes = [], figures = [] } = report;
  const drawings = new Map<Figure | undefined, Drawing>();
  for (const figure of [...[...findings, ...gaps].flatMap((one) => one.figure ?? []), ...figures])
    drawings.set(figure, await figure());
  const cards = (problems: readonly Problem[], tone: string): VNode[] =>
    problems.map((one, at) => <Card key={at} problem={one} tone={tone} drawing={drawings.get(one.figure)} />);
  const { word, tone } = VERDICTS[verdict];
  const body = (
    <main>
      <h1>
        <span class="badge" data-tone={tone}>
          {word}
        </span>{' '}
        {title}
      </h1>
      <p class="muted">{summary}</p>
      {cards(findings, VERDICTS.failed.tone)}
      {cards(gaps, VERDICTS.untested.tone)}
      <List title="Accepted" items={accepted.map(acceptedText)} />
      <List title="Warnings" items={warnings} />
      {figures.map((figure) => drawings.get(figure)!.view)}
      {notes.map((group) => (
        <List key={group.title} {...group} />
      ))}
    </main>
  );
  const styles = new Set([THEME_CSS, ...[...drawings.values()].map(({ css = '' }) => css), CSS]);
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
${render(<title>{`${word} ${title} - Troupe`}</title>)}
<style>${[...styles].join('')}</style>
</head>
<body>${render(body)}</body>
</html>
`;
}

function Card({ problem, tone, drawing }: { problem: Problem; tone: string; drawing?: Drawing }): VNode {
  const { type, message, details = [] } = problem;
  return (
    <section class="card">
      <h2>
        <span class="badge" data-tone={tone}>
          {type}
        </span>{' '}
        {message}
      </h2>
      {drawing ? drawing.view : details.length > 0 && <pre>{details.join('\n')}</pre>}
      {acceptanceText(problem).map((text) => (
        <p class="muted" key={text}>
          {text}
        </p>
      ))}
    </section>
  );
}

function List({ title, items }: Notes): VNode | null {
  if (items.length === 0) return null;
  return (
    <section class="card">
      <h2>{title}</h2>
      <ul>
        {items.map((item) => (
          <li key={item}>{item}</li>
        ))}
      </ul>
    </section>
  );
}

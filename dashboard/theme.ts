// The colours and base styles that the lab's report and the dashboard share.
export const THEME_CSS = `
:root {
  color-scheme: light dark;
  --page: #f5f6f8; --card: #fff; --text: #1b2230; --muted: #5b6577; --line: #dfe3ea; --on-tone: #fff;
  --good: #217a52; --bad: #c4302b; --warn: #9a6200; --idle: #697386; --fault: #6d45c2; --action: #2264bd;
}
@media (prefers-color-scheme: dark) {
  :root {
    --page: #11151c; --card: #1a202b; --text: #e4e8f0; --muted: #9ba6b9; --line: #303949; --on-tone: #11151c;
    --good: #58c291; --bad: #ff8078; --warn: #e5b04f; --idle: #98a3b6; --fault: #b69bf5; --action: #79aff7;
  }
}
* { box-sizing: border-box; }
body { margin: 0; background: var(--page); color: var(--text); font: 14px/1.5 system-ui, sans-serif; }
h1, h2, h3, p, li { overflow-wrap: anywhere; }
h1 { margin: 0; font-size: 24px; }
h2 { margin: 0 0 8px; font-size: 17px; }
h3 { margin: 16px 0 8px; font-size: 14px; }
p { margin: 6px 0; }
code, pre { font: 12.5px/1.6 ui-monospace, monospace; }
pre { margin: 12px 0; padding: 10px 14px; border-radius: 6px; background: var(--page); overflow-x: auto; }
pre { white-space: pre-wrap; text-indent: 14ch hanging each-line; }
td:first-child { min-width: 12em; }
table { width: 100%; border-collapse: collapse; }
th, td { padding: 6px 20px 6px 0; text-align: left; vertical-align: top; }
th { color: var(--muted); font-size: 12px; }
td { border-top: 1px solid var(--line); }
.number { text-align: right; font-variant-numeric: tabular-nums; white-space: nowrap; }
.muted { color: var(--muted); }
.scroll { overflow-x: auto; }
.card { margin: 16px 0; padding: 20px; border: 1px solid var(--line); border-radius: 8px; background: var(--card); }
.badge { padding: 2px 9px; border-radius: 4px; font-size: 13px; font-weight: 600; vertical-align: middle; }
[data-tone] { color: var(--on-tone); }
[data-tone=good] { background: var(--good); }
[data-tone=bad] { background: var(--bad); }
[data-tone=warn] { background: var(--warn); }
[data-tone=idle] { background: var(--idle); }
[data-tone=fault] { background: var(--fault); }
[data-tone=action] { background: var(--action); }
`;

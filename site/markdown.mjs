// Parses and renders Markdown, with GitHub's anchors. HTML is off, so a placeholder such as <cluster> stays text.
import GithubSlugger from 'github-slugger';
import hljs from 'highlight.js/lib/common';
import MarkdownIt from 'markdown-it';

export const markdown = new MarkdownIt({
  highlight: (code, language) => (hljs.getLanguage(language) ? hljs.highlight(code, { language }).value : ''),
});

/** The text of a token, without markup. */
export function textOf({ children, content, type }) {
  if (children) return children.map(textOf).join('');
  return type.endsWith('break') ? ' ' : content;
}

export const isDiagram = ({ type, info }) => type === 'fence' && info.trim() === 'mermaid';

markdown.core.ruler.after('block', 'comments', ({ tokens }) => {
  for (const token of tokens)
    if (token.type === 'inline') token.content = token.content.replace(/^<!--.*?-->/s, '');
});

markdown.core.ruler.push('anchors', ({ tokens }) => {
  const slugger = new GithubSlugger();
  for (const [index, token] of tokens.entries())
    if (token.type === 'heading_open') token.attrSet('id', slugger.slug(textOf(tokens[index + 1])));
});

// A narrow screen shows a row as a list, with the name of its column before each cell.
markdown.core.ruler.push('columns', ({ tokens }) => {
  let names;
  let column;
  for (const [index, token] of tokens.entries()) {
    if (token.type === 'table_open') names = [];
    if (token.type === 'tr_open') column = 0;
    if (token.type === 'th_open') names.push(textOf(tokens[index + 1]));
    if (token.type === 'td_open') token.attrSet('data-column', names[column++]);
  }
});

const { rules } = markdown.renderer;
const renderCode = rules.fence;

rules.fence = (tokens, index, ...rest) =>
  isDiagram(tokens[index])
    ? `<figure class="diagram" tabindex="0">${tokens[index].meta.svg}</figure>\n`
    : `<div class="code">${renderCode(tokens, index, ...rest)}</div>\n`;
rules.table_open = () => '<div class="table"><table>\n';
rules.table_close = () => '</table></div>\n';
rules.heading_close = (tokens, index) => {
  const id = tokens[index - 2].attrGet('id');
  return `<a class="anchor" href="#${id}" aria-hidden="true" tabindex="-1"></a></${tokens[index].tag}>\n`;
};

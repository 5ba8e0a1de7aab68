// Draws the Mermaid blocks as SVG during the build, so a page needs no script for them.
import mermaid from 'mermaid';
import { isDiagram } from './markdown.mjs';

mermaid.initialize({ theme: 'neutral', fontFamily: 'Arial, sans-serif' });

/** Stores each drawing in its token, and returns a problem for each block that cannot be drawn. */
export async function drawDiagrams(pages) {
  const problems = [];
  for (const { path, tokens } of pages.values()) {
    for (const [index, token] of tokens.filter(isDiagram).entries()) {
      try {
        const { svg } = await mermaid.render(`diagram-${index}`, token.content);
        const width = Number(/viewBox="\S+ \S+ (\S+)/.exec(svg)[1]);
        token.meta = { svg: `<div style="--width: ${Math.round(width)}px">${svg}</div>` };
      } catch (error) {
        problems.push(`${path}:${token.map[0] + 1}: invalid diagram: ${error.message}`);
      }
    }
  }
  return problems;
}

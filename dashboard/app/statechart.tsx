// Draws a statechart, and highlights the current state and the transitions into and out of it.
import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import type { ChartTransition, Statechart } from '../../messaging/inspection.ts';
import { isActive, stateLabel, toneOfState } from '../model/states.ts';
import {
  type Box,
  LINE_HEIGHT,
  layoutStatechart,
  type PlacedEdge,
  type PlacedState,
} from './chart-layout.ts';

interface StatechartProps {
  readonly chart: Statechart;
  readonly state: unknown;
  readonly visited: readonly unknown[];
  readonly isCompact?: boolean;
}

const rectOf = ({ x, y, width, height }: Box, inset = 0) => ({
  x: x - width / 2 + inset,
  y: y - height / 2 + inset,
  width: width - 2 * inset,
  height: height - 2 * inset,
});

export function StatechartView({ chart, state, visited, isCompact = false }: StatechartProps): VNode {
  const { width, height, start, states, edges } = useMemo(
    () => layoutStatechart(chart, isCompact),
    [JSON.stringify(chart), isCompact],
  );
  const path = [...visited, state];
  const wasTaken = ({ from, to }: ChartTransition): boolean =>
    visited.some(
      (before, index) => isActive(from, before) && !isActive(to, before) && isActive(to, path[index + 1]),
    );
  const classOf = ({ transition }: PlacedEdge): string => {
    if (transition && wasTaken(transition)) return 'taken';
    return transition && isActive(transition.from, state) ? 'next' : '';
  };
  return (
    <svg
      class="statechart"
      viewBox={`0 0 ${width} ${height}`}
      style={{ maxWidth: 1.25 * width, maxHeight: 1.25 * height }}
      role="img"
    >
      <title>{state === undefined ? 'Statechart' : `Statechart in the state ${stateLabel(state)}`}</title>
      {['arrow', 'arrow-taken'].map((id) => (
        <marker
          key={id}
          id={id}
          viewBox="0 0 8 8"
          refX="7"
          refY="4"
          markerWidth="8"
          markerHeight="8"
          markerUnits="userSpaceOnUse"
          orient="auto"
        >
          <path d="M0,0.5 8,4 0,7.5z" />
        </marker>
      ))}
      {states.map(
        ({ group, state: one }) => group && <rect key={one!.id} class="group" rx="12" {...rectOf(group)} />,
      )}
      {start && <circle class="start" cx={start.x} cy={start.y} r="5" />}
      {edges.map((edge, index) => (
        <path key={index} class={`edge ${classOf(edge)}`} d={edge.path}>
          <title>{edge.transition?.events.join(', ')}</title>
        </path>
      ))}
      {edges.map((edge, index) => (
        <g key={index} class={classOf(edge)}>
          <Lines lines={edge.lines} x={edge.x} top={edge.y - (edge.lines.length * LINE_HEIGHT) / 2} />
        </g>
      ))}
      {states.map((placed) => (
        <StateNode key={placed.state?.id} placed={placed} state={state} visited={visited} />
      ))}
    </svg>
  );
}

function Lines({
  lines,
  x,
  top,
}: {
  readonly lines: readonly string[];
  readonly x: number;
  readonly top: number;
}): VNode {
  return (
    <>
      {lines.map((line, index) => (
        <text key={line} class="label" x={x} y={top + (index + 0.5) * LINE_HEIGHT}>
          {line}
        </text>
      ))}
    </>
  );
}

function StateNode({
  placed,
  state,
  visited,
}: { readonly placed: PlacedState } & Pick<StatechartProps, 'state' | 'visited'>): VNode {
  const { x, y, height, loops, state: own } = placed;
  const isCurrent = own && isActive(own.id, state);
  const wasVisited = own && visited.some((before) => isActive(own.id, before));
  const nameY = y - (loops.length * LINE_HEIGHT) / 2;
  return (
    <g
      class={['state', isCurrent ? 'current' : wasVisited && 'visited', !own && 'any']
        .filter(Boolean)
        .join(' ')}
      data-health={isCurrent ? toneOfState(own.name) : undefined}
    >
      {isCurrent && <rect class="halo" rx="13" {...rectOf(placed, -5)} />}
      <rect rx="8" {...rectOf(placed)} />
      {own?.type === 'final' && <rect rx="5" {...rectOf(placed, 3)} />}
      <text class="name" x={x} y={nameY}>
        {own?.name ?? 'any state'}
      </text>
      <Lines
        lines={loops.map((event) => `↻ ${event}`)}
        x={x}
        top={y + height / 2 - 5 - loops.length * LINE_HEIGHT}
      />
    </g>
  );
}

import type { ClusterStatusResponse, MemberStatus } from '../../../../api/types.js';
import { count } from '../format.js';
import { linkTo } from '../hooks.js';
import { type Condition, CONDITION_TEXT, conditionOf } from './health.js';
import { createLabels, type Label } from './labels.js';
import { nodeStyle } from './node-name.js';
import './diagram.css';

const WIDTH = 440;
const HEIGHT = 300;
const RADIUS = 100;
/** Keeps the notes of more than five nodes clear of their neighbours. */
const CROWDED_RADIUS = 112;
const NODE_RADIUS = 27;
const LINE_HEIGHT = 15;
/** From the centre of a node to beyond its note. */
const MARGIN = NODE_RADIUS + 28;

/** Nodes keep their positions when the leader changes. */
function positionOf(at: number, total: number) {
  const angle = -Math.PI / 2 + (2 * Math.PI * at) / total;
  const radius = total === 1 ? 0 : total > 5 ? CROWDED_RADIUS : RADIUS;
  return { x: WIDTH / 2 + 1.5 * radius * Math.cos(angle), y: HEIGHT / 2 + 4 + radius * Math.sin(angle) };
}

/** The nodes, with a line from the leader to each follower. */
export function Diagram({ status }: { readonly status: ClusterStatusResponse }) {
  const { leaderId, term } = status;
  const members = [...status.members].sort((a, b) => (a.id < b.id ? -1 : 1));
  const labels = createLabels(members.map(({ id }) => id));
  const nodes = members.map((member, at) => {
    const condition = conditionOf(member, leaderId !== null);
    return { member, condition, ...labels[at], ...positionOf(at, members.length) };
  });
  const leader = nodes.find(({ member }) => member.id === leaderId);
  const ys = nodes.map(({ y }) => y);
  const margin = MARGIN + (labels[0]?.caption === undefined ? 0 : LINE_HEIGHT);
  const [top, bottom] = [Math.min(HEIGHT / 2, ...ys) - margin, Math.max(HEIGHT / 2, ...ys) + margin];
  return (
    <svg
      class={`diagram ${leaderId === null ? 'electing' : ''}`}
      viewBox={`0 ${top} ${WIDTH} ${bottom - top}`}
      role="group"
      aria-label={`${members.length} nodes, ${leaderId === null ? 'no leader' : `${leaderId} is the leader`}`}
    >
      {leader &&
        nodes.map(({ member: { id }, condition, x, y }) => {
          const ends = { x1: leader.x, y1: leader.y, x2: x, y2: y };
          return id !== leaderId && <line key={id} class={`link ${condition}`} {...ends} />;
        })}
      {nodes.map((node) => (
        <NodeCircle key={node.member.id} {...node} />
      ))}
      {leaderId === null && (
        <text class="election" x={WIDTH / 2} y={HEIGHT / 2 + 8}>
          election, term {term}
        </text>
      )}
    </svg>
  );
}

interface NodeProps extends ReturnType<typeof positionOf>, Partial<Label> {
  readonly member: MemberStatus;
  readonly condition: Condition;
}

function NodeCircle({ member, condition, inCircle, caption, x, y }: NodeProps) {
  const captionHeight = caption === undefined ? 0 : LINE_HEIGHT;
  const noteY = y < HEIGHT / 2 ? y - NODE_RADIUS - 12 : y + NODE_RADIUS + 20 + captionHeight;
  const lag = member.lagEntries ?? 0;
  const note = condition === 'lagging' ? `${count(lag)} entries behind` : CONDITION_TEXT[condition];
  return (
    <a
      href={linkTo('node', { id: member.id })}
      style={nodeStyle(member.id)}
      class={`node ${condition} ${member.voter ? '' : 'learner'}`}
    >
      <title>{`${member.id} (${member.http}): ${note}`}</title>
      {condition === 'leader' && <circle class="ring" cx={x} cy={y} r={NODE_RADIUS + 5} />}
      <circle cx={x} cy={y} r={NODE_RADIUS} />
      <text class="name" x={x} y={y + 4}>
        {inCircle}
      </text>
      {caption !== undefined && (
        <text class="caption" x={x} y={noteY - LINE_HEIGHT}>
          {caption}
        </text>
      )}
      <text class="note" x={x} y={noteY}>
        {member.voter ? note : `learner, ${note}`}
      </text>
    </a>
  );
}

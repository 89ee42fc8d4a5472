/** The default theme, and the diagrams. Only a page that has a diagram loads Mermaid. */

import { useData } from 'vitepress';
import DefaultTheme from 'vitepress/theme';
import { h, onMounted, ref, watch } from 'vue';

/** Otherwise a diagram is scaled down to the column, until its text can't be read. */
const NARROW = { width: 80, actorMargin: 12, diagramMarginX: 10, mirrorActors: false };

let renderings = 0;

const MermaidDiagram = {
  props: { source: String },
  setup(props) {
    const { isDark } = useData();
    const svg = ref('');
    const render = async () => {
      const { default: mermaid } = await import('mermaid');
      mermaid.initialize({ startOnLoad: false, theme: isDark.value ? 'dark' : 'default', sequence: NARROW });
      renderings += 1;
      svg.value = (await mermaid.render(`diagram-${renderings}`, decodeURIComponent(props.source))).svg;
    };
    onMounted(() => watch(isDark, render, { immediate: true }));
    return () => h('div', { innerHTML: svg.value });
  },
};

export default {
  extends: DefaultTheme,
  enhanceApp({ app }) {
    app.component('MermaidDiagram', MermaidDiagram);
  },
};

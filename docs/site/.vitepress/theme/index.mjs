/** The default theme, and the diagrams. Only a page that has a diagram loads Mermaid. */

import { useData } from 'vitepress';
import DefaultTheme from 'vitepress/theme';
import { h, onMounted, ref, watch } from 'vue';

let renderings = 0;

const MermaidDiagram = {
  props: { source: String },
  setup(props) {
    const { isDark } = useData();
    const svg = ref('');
    const render = async () => {
      const { default: mermaid } = await import('mermaid');
      mermaid.initialize({ startOnLoad: false, theme: isDark.value ? 'dark' : 'default' });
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

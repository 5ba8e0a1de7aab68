// The kind PodTemplate, v1: a stored pod template for controllers to read.
import { name } from '../columns/column.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { type KubeObject, objectMeta } from '../object.ts';
import { templateDefaults } from '../pod/defaults.ts';
import { text } from '../scalars.ts';
import { struct } from '../shape.ts';
import { checkTemplate, type PodTemplate, podTemplate } from './pod-template.ts';

export type PodTemplateObject = KubeObject & { template: PodTemplate };

const each =
  (field: 'name' | 'image') =>
  ({ template }: PodTemplateObject) =>
    template.spec.containers.map((container) => container[field]).join();

export const podTemplateKind: Kind<'podtemplates', PodTemplateObject> = {
  kind: 'PodTemplate',
  apiVersion: 'v1',
  plural: 'podtemplates',
  singular: 'podtemplate',
  shortNames: [],
  namespaced: true,
  categories: [],
  status: 'none',
  columns: [
    name,
    { header: 'Containers', cell: each('name') },
    { header: 'Images', cell: each('image') },
    {
      header: 'Pod Labels',
      cell: ({ template }: PodTemplateObject) =>
        Object.entries(template.metadata?.labels ?? {})
          .map((label) => label.join('='))
          .join() || '<none>',
    },
  ],
  codec: meta(
    struct('PodTemplate', { apiVersion: text, kind: text, metadata: objectMeta, template: podTemplate }, {}),
    'A pod template for controllers to read. It creates no pods.',
  ),
  defaults(object: PodTemplateObject) {
    templateDefaults(object.template.spec);
    return object;
  },
  rules: ({ template }: PodTemplateObject, findings) => checkTemplate(template, 'template', findings),
};

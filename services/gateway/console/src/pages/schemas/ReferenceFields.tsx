import { Plus, X } from "lucide-react";
import type { Reference } from "../../api/generated";
import { Input } from "../../components/fields";

type Props = { references: Reference[]; onChange: (references: Reference[]) => void };

export function ReferenceFields({ references, onChange }: Props) {
  const rows = references.map((reference, index) => {
    const set = (change: Partial<Reference>) =>
      onChange(references.with(index, { ...reference, ...change }));
    return (
      <div key={index} className="field-row">
        <Input
          label="Type name or import path"
          required
          value={reference.name}
          onChange={({ target }) => set({ name: target.value })}
        />
        <Input
          label="Referenced subject"
          required
          value={reference.subject}
          onChange={({ target }) => set({ subject: target.value })}
        />
        <Input
          label="Referenced version"
          type="number"
          min={1}
          required
          value={reference.version || ""}
          onChange={({ target }) => set({ version: Number(target.value) })}
        />
        <button
          type="button"
          className="icon-button"
          aria-label="Remove reference"
          onClick={() => onChange(references.toSpliced(index, 1))}
        >
          <X />
        </button>
      </div>
    );
  });
  const add = () => onChange([...references, { name: "", subject: "", version: 1 }]);
  return (
    <>
      {rows}
      <div>
        <button type="button" className="button" onClick={add}>
          <Plus /> Add reference
        </button>
      </div>
    </>
  );
}

import type { SessionInfo } from "../api/generated";

/** The cluster's color is never behind text, so any color keeps the page readable. */
export function Brand({ session }: { session: SessionInfo }) {
  const { console_name: name, console_color: color } = session;
  return (
    <div className="brand">
      {color && <div className="cluster-color" style={{ backgroundColor: color }} />}
      <img src={`${import.meta.env.BASE_URL}logo.svg`} alt="" width={28} height={28} />
      {name ?? "Millrace"}
    </div>
  );
}
